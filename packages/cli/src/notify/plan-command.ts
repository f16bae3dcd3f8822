import { basename, sep } from 'node:path';
import type { Invocation } from '@limpet/cli-base/line/command';
import { loadSettings, resolveOptions, type Settings, tlsPairs } from '@limpet/config';
import { realOf, stateFolderOf } from '@limpet/service';
import type { StartRequest } from '../start/plan-start.ts';
import { type NotifyCommand, readNotifyCommand, withPresentFiles } from './notify-command.ts';

/** Null without `--notify`. An env file that cannot be read keeps the variables that it had. */
export function planNotifyCommand(
  { environment, folder }: Invocation,
  { settings, app }: Pick<StartRequest, 'settings' | 'app'>,
): NotifyCommand | null {
  const { notify: line, runDir } = settings;
  if (line === null) return null;
  const service = environment.LIMPET_SERVICE_NAME ?? null;
  const link = service === null ? null : `${stateFolderOf(service)}/current`;
  const release = link && realOf(link);
  // A later push deletes this release.
  const viaLink = (path: string): string =>
    release && (path + sep).startsWith(release + sep) ? link + path.slice(release.length) : path;
  const known = readNotifyCommand(runDir)?.envFiles ?? [];
  const envFiles = settings.envFile
    .map(viaLink)
    .map((path) => known.find((one) => one.path === path) ?? { path, variables: {} });
  const cwd = viaLink(app?.cwd ?? folder);
  const name = service ?? basename(folder);
  return withPresentFiles({
    line,
    name,
    service,
    runDir,
    cwd,
    envFiles,
    variables: app?.env ?? {},
    tls: tlsPairs(settings),
  });
}

/** For a start that has not got its settings. `mayLoad`: false if the configuration file may be what hangs. */
export async function guessNotifyCommand(call: Invocation, mayLoad: boolean): Promise<NotifyCommand | null> {
  const wanted = ['notify', 'envFile', 'runDir', 'config'] as const;
  const loaded = mayLoad ? await loadSettings({ ...call, problems: [] }, wanted).catch(() => null) : null;
  const settings: Settings = (loaded ?? resolveOptions({ ...call, file: null }, wanted)).settings;
  const saved = readNotifyCommand(settings.runDir);
  const planned = planNotifyCommand(call, { settings, app: null });
  if (saved === null || (loaded !== null && planned === null)) return planned;
  return { ...saved, ...(planned && { line: planned.line }), ...(planned && loaded && { envFiles: planned.envFiles }) };
}

import { isAbsolute, join } from 'node:path';
import type { AppCommand } from '@limpet/cli-base/app/app-command';
import type { Invocation } from '@limpet/cli-base/line/command';
import { type AppOptions, type Config, loadSettings, type ReleaseLink } from '@limpet/config';
import { isInside } from '@limpet/service';
import type { StartRequest } from './plan-start.ts';

/* A configuration file that lies in the app's release, so that each release has its own. */

/** Relative to the release, whether `path` leads there through the link or not. Null if it is somewhere else. */
function pathInRelease(path: string, { link, folder }: ReleaseLink): string | null {
  const root = [link, folder].find((one) => isInside(path, one));
  return root === undefined ? null : path.slice(root.length);
}

function movePath(path: string, from: ReleaseLink, release: string): string {
  const inside = isAbsolute(path) ? pathInRelease(path, from) : null;
  return inside === null ? path : join(release, inside);
}

/** The command as if the link pointed to `release` already. */
export function moveToRelease(call: Invocation, from: ReleaseLink, release: string): Invocation {
  const move = (path: string): string => movePath(path, from, release);
  const flags = new Map([...call.flags].map(([flag, values]) => [flag, values.map(move)]));
  return { ...call, flags, words: call.words.map(move), folder: move(call.folder) };
}

/** What the supervisor has to know about such a file. `typed` is the command line, without the file's `app`. */
export function findReleaseConfig(
  typed: Invocation,
  { settings, file }: Awaited<ReturnType<typeof loadSettings>>,
  { release }: AppCommand,
): Pick<AppOptions, 'releaseConfig' | 'bare'> {
  if (release === undefined || pathInRelease(settings.config ?? typed.folder, release) === null) return {};
  if (typed.words.length > 0 || file?.app === undefined) return { releaseConfig: file?.path ?? null };
  return { releaseConfig: file.path, bare: { args: typed.rest, nodeArgs: settings.nodeArgs, cwd: file.folder } };
}

/** Reads the jobs of any release. Null if they do not come from the releases. */
export function openJobReader(
  call: Invocation,
  { app, settings, origins }: StartRequest,
): ((release: string) => Promise<Config['job']>) | null {
  const first = app?.release;
  if (first === undefined || app?.releaseConfig === undefined || ['flag', 'environment'].includes(origins.job))
    return null;
  return async (release) => {
    const move = (path: string): string => movePath(path, first, release);
    const flags = new Map(settings.config === null ? [] : [['--config', [move(settings.config)]]]);
    return (await loadSettings({ ...call, flags, folder: move(call.folder) }, ['config', 'job'])).settings.job;
  };
}

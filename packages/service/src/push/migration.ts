import { existsSync, mkdirSync, readFileSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt } from '@limpet/core';
import { createMark, openDescriptor, ProcessGroup, ShellCommand } from '@limpet/system';
import { appFolderOf, besideRelease } from '../releases/release-record.ts';
import type { PushSite } from './site.ts';

/*
 * A migration that is cut may leave half a schema. So it has a session of its own and writes to a file, and neither a lost connection nor
 * the end of the hook reaches it. The next push finds its processes by their mark.
 */

type Say = (line: string) => void;

const pollMs = 200;
const chunkBytes = 65_536;

const logOf = ({ folder }: PushSite): string => join(folder, 'migration.log');
const markFileOf = ({ folder }: PushSite): string => join(folder, 'migration.mark');

export const staysMigrated = 'The database stays migrated: Limpet does not undo migrations.';

/** Whether the push of this release has run the migration to its end. */
export const hasMigrated = (release: string): boolean => existsSync(besideRelease('migrated', release));

/** Undefined without `--migrate`. Throws LIMPET_USAGE. */
export function readMigration({ flags }: Pick<Invocation, 'flags'>): string | undefined {
  const [line] = flags.get('--migrate') ?? [];
  // An empty command exits with 0, and may come from a variable that is not set.
  if (line?.trim() === '') throw usageError('--migrate needs a command');
  return line;
}

/** The processes of the last migration, unless its command has exited. */
function findMigration(site: PushSite): readonly number[] {
  const mark = attempt(() => readFileSync(markFileOf(site), 'utf8'), '');
  return new ProcessGroup(null, mark || undefined).pids;
}

/** Says so if the last migration still runs. */
export function reportMigration(site: PushSite, say: Say): void {
  const pids = findMigration(site);
  if (pids.length > 0)
    say(
      `The migration of an earlier push is still running, and this push waits for it. Its output is in ${logOf(site)}. To abort it, run on the server: kill ${pids.join(' ')}`,
    );
}

export async function waitForMigration(site: PushSite, say: Say): Promise<void> {
  reportMigration(site, say);
  while (findMigration(site).length > 0) await sleep(pollMs);
}

/** Runs the line as `limpet run` does, but in the new release. Returns whether it has succeeded. */
export async function migrate(site: PushSite, release: string, line: string, say: Say): Promise<boolean> {
  const status = await site.askStatus(release);
  // The cluster would refuse the deploy, but only after the migration.
  if (status === 'unknown' || status?.rollout) {
    say(`Nothing was deployed: ${status === 'unknown' ? 'the cluster does not answer' : 'a deploy is under way'}.`);
    return false;
  }
  const mark = createMark();
  writeFileSync(markFileOf(site), mark, { mode: 0o600 });
  rmSync(logOf(site), { force: true });
  using log = openDescriptor(logOf(site), 'a+', 0o600);
  say(`Migrating with: ${line}`);
  const { file, env } = site.limpetIn(release);
  // What the command leaves behind, such as the daemon of Nx, is no migration. The hook may be gone by then, so the shell clears the mark.
  const script = `${formatCommand(['/bin/sh', '-c', line])}; code=$?; true >${formatCommand([markFileOf(site)])}; exit $code`;
  const command = new ShellCommand(`exec ${formatCommand([file, 'run', '--release', release, '--', script])}`, {
    cwd: appFolderOf(release),
    env: { ...site.variablesIn(appFolderOf(release)), ...env },
    mark,
    stdio: ['ignore', log.fd, log.fd],
  });
  const { code } = await follow(log.fd, command.exited);
  if (code !== 0) {
    say(
      `Nothing was deployed: the migration has exited with ${code}. Any changes that it has already made remain. Its output is in ${logOf(site)}. To push without it, run git push -o no-migrate`,
    );
    return false;
  }
  const marker = besideRelease('migrated', release);
  mkdirSync(dirname(marker), { recursive: true });
  writeFileSync(marker, line);
  return true;
}

/** Prints what the file gets, until `end`. */
async function follow<Result>(log: number, end: Promise<Result>): Promise<Result> {
  for (let position = 0; ;) {
    const result = await Promise.race([end, sleep(pollMs, null)]);
    for (let count = 1; count > 0; position += count) {
      const chunk = Buffer.allocUnsafe(chunkBytes);
      count = readSync(log, chunk, { position });
      process.stdout.write(chunk.subarray(0, count));
    }
    if (result !== null) return result;
  }
}

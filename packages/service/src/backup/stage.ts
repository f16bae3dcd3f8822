import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { withSqliteParts } from '../files/app-files.ts';
import { statOf } from '../machine/changes.ts';
import type { Account } from '../machine/machine.ts';
import { lockPushes } from '../machine/push-lock.ts';
import { waitForBranch } from '../push/pushed-branch.ts';
import { GitRepository } from '../push/repository.ts';
import { copyDatabases, findDatabases } from './databases.ts';
import { type DumpRequest, runDump } from './dump.ts';
import { findLiveRelease, freezePushFiles } from './freeze.ts';
import { type LeftOut, pushFilesIn } from './left-out.ts';
import { layout, type StoredDatabase } from './manifest.ts';
import { findDataLinks } from './unstored.ts';

/* Prepares what restic cannot read while the site runs. It works as the service's user, in a process that has no secret of the repository. */

export interface StageRequest {
  readonly account: Account;
  /** The user's empty folder for the copies. */
  readonly folder: string;
  /** The outermost paths of the snapshot. These, and the two below, have no symlinks. */
  readonly roots: readonly string[];
  readonly state: string;
  readonly runDir: string;
  readonly hasReleases: boolean;
  readonly leftOut: readonly LeftOut[];
  readonly dump: DumpRequest | null;
}

export interface Staged {
  /** Null for a service without releases. */
  readonly live: string | null;
  readonly databases: readonly StoredDatabase[];
  /** The symlinks to data folders that the snapshot lacks. */
  readonly links: readonly string[];
  /** Those of the request, and what the copies replace. */
  readonly leftOut: readonly LeftOut[];
  readonly problems: readonly string[];
}

export type StageMessage = { readonly line: string } | { readonly staged: Staged } | { readonly error: string };

type Say = (line: string) => void;

const pushWaitMinutes = 15;
const roundsMax = 3;

/**
 * The data must belong to the release, because a push may migrate it. A rollback should not wait for a long dump, though. So the data is
 * copied without the lock of pushes, and again if a push has come between. Only the last round keeps the lock.
 */
export async function stageSite(request: StageRequest, say: Say, signal: AbortSignal): Promise<Staged> {
  const { folder, state, runDir } = request;
  if (!request.hasReleases) return await copyData(request, null, say, signal);
  const repository = new GitRepository(join(state, 'repo.git'));
  process.chdir(repository.folder);
  let isBlocked = false;
  const lock = async (): Promise<Disposable | null> => {
    if (isBlocked) return null;
    const waiting = lockPushes(() => say('waiting for a push or a rollback to finish'));
    const taken = await Promise.race([waiting, sleep(pushWaitMinutes * 60_000, null, { signal })]);
    isBlocked = taken === null;
    return taken;
  };
  // Each push makes a folder there.
  const readPushes = () => ({ live: findLiveRelease(state, runDir), ms: statOf(join(state, 'releases'))?.mtimeMs });
  for (let round = 1; ; round++) {
    using held = new DisposableStack();
    const first = held.use(await lock());
    const before = readPushes();
    const isLast = round === roundsMax || isBlocked;
    if (!isLast) first?.[Symbol.dispose]();
    const staged = await copyData(request, before.live, say, signal);
    if (!isLast) held.use(await lock());
    const after = readPushes();
    if (!isLast && (after.live !== before.live || after.ms !== before.ms)) continue;
    await waitForBranch(repository);
    const problems = [
      freezePushFiles(state, runDir, before.live, makeEmpty(join(folder, layout.frozen))) ?? [],
      isBlocked ? `a push has not finished within ${pushWaitMinutes} minutes, so the data may have half of it` : [],
    ];
    return { ...staged, problems: [...staged.problems, ...problems.flat()] };
  }
}

function makeEmpty(folder: string): string {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, 0o700);
  return folder;
}

async function copyData(request: StageRequest, live: string | null, say: Say, signal: AbortSignal): Promise<Staged> {
  const { folder, roots, state, dump } = request;
  const failure = dump && (await runDump(dump, makeEmpty(join(folder, layout.dumps)), say, signal));
  signal.throwIfAborted();
  const leftOut = [...request.leftOut, ...(live === null ? [] : pushFilesIn(state, live))];
  const found = findDatabases(roots, leftOut);
  const { databases, problems } = await copyDatabases(found.databases, makeEmpty(join(folder, layout.databases)));
  const replaced = [...found.caches, ...databases.flatMap(({ path }) => withSqliteParts(path))];
  return {
    live,
    databases,
    links: findDataLinks(roots, leftOut),
    leftOut: [...leftOut, ...replaced.map((path) => ({ path }))],
    problems: [failure ?? [], problems].flat(),
  };
}

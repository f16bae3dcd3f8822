import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { realOf, statOf } from '../machine/changes.ts';
import { commitOf } from '../releases/release-record.ts';
import type { GitRepository } from './repository.ts';
import type { PushSite } from './site.ts';

/*
 * Keeps the branch at the commit that is deployed. git runs a pre-receive hook before it moves the branch, and moves it only if the hook
 * succeeds. It runs a post-receive hook afterwards, and ignores that hook's exit code.
 */

export const branch = 'refs/heads/main';

/** One line of a hook's input. */
export interface RefUpdate {
  readonly ref: string;
  /** Null if the ref is new. */
  readonly before: string | null;
  /** All zeros if the push deletes the ref. */
  readonly commit: string;
}

export const readUpdates = (input: string): readonly RefUpdate[] =>
  Array.from(input.matchAll(/^(\S+) (\S+) (.+)$/gm), ([, before = '', commit = '', ref = '']) => ({
    ref,
    before: /[^0]/.test(before) ? before : null,
    commit,
  }));

export interface PushedBranch {
  /** Call with the lock of pushes. Returns why the commit must not be deployed, or null. */
  check(): Promise<string | null>;
  /** Call before the lock is released. */
  finish(isDeployed: boolean): Promise<void>;
}

/** How long git may take to move the branch after its hook has ended. Only a push whose git has died just then takes longer. */
const updateMsMax = 30_000;
const pollMs = 50;

const tipOf = (repository: GitRepository): string | null => repository.run('rev-parse', '--verify', '--quiet', branch);

export const isForced = (repository: GitRepository, { before, commit }: RefUpdate): boolean =>
  before !== null && !repository.isAncestor(before, commit);

const acceptedFileOf = ({ folder }: GitRepository): string => join(folder, 'limpet-accepted');

/** The hook of the last push has released the lock before git has moved the branch. Call it with the lock of pushes. */
export async function waitForBranch(repository: GitRepository): Promise<void> {
  const file = acceptedFileOf(repository);
  const acceptedMs = statOf(file)?.mtimeMs ?? 0;
  const isPending = (): boolean =>
    Math.abs(Date.now() - acceptedMs) < updateMsMax && tipOf(repository) !== readFileSync(file, 'utf8');
  while (isPending()) await sleep(pollMs);
}

/** For a pre-receive hook. Call it at once, while this process still has git's variables. */
export function beforeUpdate(
  repository: GitRepository,
  update: RefUpdate,
  all: readonly RefUpdate[],
  quarantine: string,
): PushedBranch {
  const { before, commit } = update;
  const acceptedFile = acceptedFileOf(repository);
  const objection = findObjection(repository, update, all);
  if (objection === null) repository.keepObjects(quarantine);
  return {
    async check() {
      if (objection !== null) return objection;
      await waitForBranch(repository);
      rmSync(acceptedFile, { force: true });
      const tip = tipOf(repository);
      if (tip === before) return null;
      return tip === commit
        ? 'an earlier push has deployed this commit meanwhile'
        : 'another push has changed main meanwhile. Pull, and push again';
    },
    async finish(isDeployed) {
      if (!isDeployed) return;
      if (await tellGit(`Commit ${commit.slice(0, 12)} is accepted.`)) writeFileSync(acceptedFile, commit);
      // Only git can record where the history of a shallow push ends. The next push then moves the branch.
      else if (repository.hasHistoryOf(commit)) repository.run('update-ref', branch, commit, before ?? '');
    },
  };
}

/** git runs the hook also for a push that it is going to reject, which must not be deployed. */
function findObjection(repository: GitRepository, main: RefUpdate, all: readonly RefUpdate[]): string | null {
  if (repository.run('cat-file', '-t', main.commit) !== 'commit') return 'main can only point to a commit';
  if (!repository.hasHistoryOf(main.commit))
    return 'the repository did not accept shallow clones yet, or the push is incomplete. Push again';
  const denies = (name: string): boolean => repository.run('config', '--type=bool', `receive.${name}`) === 'true';
  // With --atomic, git rejects main if it rejects any other ref. A hook is not told whether a push is atomic.
  for (const update of all) {
    const { ref, before, commit } = update;
    const [isBranch, isDeleted] = [ref.startsWith('refs/heads/'), !/[^0]/.test(commit)];
    const name = ref === branch ? 'it' : `${ref}. Push main without it`;
    if (isBranch && isDeleted && denies('denyDeletes')) return `receive.denyDeletes forbids deleting ${name}`;
    if (isBranch && !isDeleted && denies('denyNonFastForwards') && isForced(repository, update))
      return `receive.denyNonFastForwards forbids a forced push of ${name}`;
    if (!repository.passesUpdateHook(ref, before, commit)) return `the update hook has refused ${name}`;
  }
  return null;
}

/** Prints the line, and resolves with whether git still reads the hook's output. git dies when it notices a lost connection. */
const tellGit = (line: string): Promise<boolean> =>
  new Promise((resolve) => process.stdout.write(`${line}\n`, (error) => resolve(!error)));

/** For a post-receive hook. */
export function afterUpdate(repository: GitRepository, { before, commit }: RefUpdate, site: PushSite): PushedBranch {
  return {
    check: async () => (tipOf(repository) === commit ? null : 'a later push has replaced this one'),
    /** Moves the branch back, unless a later push has moved it on. Otherwise git would call the same push up to date. */
    async finish(isDeployed) {
      if (isDeployed) return;
      // The commit before may be that of a push which has failed while this one waited.
      const current = commitOf(realOf(site.current) ?? '');
      const deployed =
        current === undefined ? null : repository.run('rev-parse', '--verify', '--quiet', `${current}^{commit}`);
      const target =
        deployed !== null && deployed !== commit && repository.isAncestor(deployed, commit) ? deployed : before;
      repository.run('update-ref', ...(target === null ? ['-d', branch] : [branch, target]), commit);
    },
  };
}

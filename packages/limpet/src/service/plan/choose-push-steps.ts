import type { Settings } from '@limpet/config';
import { readTestCommand, type TestCommand } from '../../base/deploy-test/test-runner.ts';
import { type Invocation, usageError } from '../../base/line/command.ts';
import type { InstalledService, Service } from '../installed-services.ts';
import { readMigration } from '../push/migration.ts';

/* The commands that each push runs. They are kept in root's record, from which each install writes the hook. */

const testFlags: readonly string[] = ['--test', '--test-timeout', '--no-test'];

const migrationFlags: readonly string[] = ['--migrate', '--no-migrate'];

export const pushStepFlags: readonly string[] = [...testFlags, ...migrationFlags];

export type HookFlag = '--test' | '--migrate';

export function choosePushSteps(
  call: Invocation,
  installed: InstalledService | undefined,
  settings: Settings,
  hasReleases: boolean,
): Pick<Service, 'test' | 'migration'> {
  const test = chooseTest(call, installed, settings, hasReleases);
  const migration = chooseMigration(call, installed, hasReleases);
  return { ...(test !== undefined && { test }), ...(migration !== undefined && { migration }) };
}

/** A flag of the hook that the command line sets or removes. */
export function findHookFlag({ flags }: Invocation): HookFlag | null {
  const isGiven = (flag: string): boolean => flags.has(flag);
  return testFlags.some(isGiven) ? '--test' : migrationFlags.some(isGiven) ? '--migrate' : null;
}

/** A test stays until the command line replaces or removes it. It comes from root's record, never from the hook, which the app can change. */
function chooseTest(
  call: Invocation,
  installed: InstalledService | undefined,
  { nodes, keepOld }: Settings,
  hasReleases: boolean,
): TestCommand | undefined {
  const isRemoved = call.flags.has('--no-test');
  if (isRemoved && call.flags.has('--test')) throw usageError('give either --test or --no-test');
  const former = isRemoved ? undefined : installed?.test;
  const kept = former === undefined ? {} : { '--test': [former.command], '--test-timeout': [`${former.timeoutMs}ms`] };
  const test = readTestCommand({ ...call, flags: new Map([...Object.entries(kept), ...call.flags]) });
  if (test === undefined) return undefined;
  if (!hasReleases) throw usageError('--test is for the pushes of --git. Without them, use limpet deploy --test');
  if (nodes === 1 && keepOld === 0)
    throw usageError(
      "the app runs on one node, and the test of a push would start a second process beside it, so one may overwrite what the other has saved. If all the app's data is in a database, install with --nodes 2, or accept that with --keep-old 1m. Otherwise install with --no-test",
    );
  return test;
}

/** It stays as the test does. */
function chooseMigration(call: Invocation, installed: Service | undefined, hasReleases: boolean): string | undefined {
  const given = readMigration(call);
  const isRemoved = call.flags.has('--no-migrate');
  if (isRemoved && given !== undefined) throw usageError('give either --migrate or --no-migrate');
  if (given !== undefined && !hasReleases)
    throw usageError(
      "--migrate is for the pushes of --git. Without them, use limpet run '<command>' && limpet restart",
    );
  return isRemoved || !hasReleases ? undefined : (given ?? installed?.migration);
}

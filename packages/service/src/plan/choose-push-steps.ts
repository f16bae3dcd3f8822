import { readTestCommand, type TestCommand } from '@limpet/cli-base/deploy-test/test-runner';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import type { Settings } from '@limpet/config';
import { readBuild } from '../push/build.ts';
import { readMigration } from '../push/migration.ts';
import type { InstalledService, Service } from '../records/installed-services.ts';

/* The commands that each push runs. They are kept in root's record, from which each install writes the hook. */

const flagsOfSteps = {
  '--test': ['--test', '--test-timeout', '--no-test'],
  '--migrate': ['--migrate', '--no-migrate'],
  '--build': ['--build', '--no-build'],
  '--build-env': ['--build-env'],
  '--no-submodules': ['--no-submodules'],
} as const;

export const pushStepFlags: readonly string[] = Object.values(flagsOfSteps).flat();

export type HookFlag = keyof typeof flagsOfSteps;

export function choosePushSteps(
  call: Invocation,
  installed: InstalledService | undefined,
  settings: Settings,
  hasReleases: boolean,
  hasApp: boolean,
): Pick<Service, 'build' | 'buildEnv' | 'skipsSubmodules' | 'migration' | 'test'> {
  const test = chooseTest(call, installed, hasApp && settings.nodes === 1 && settings.keepOld === 0, hasReleases);
  const line = (flag: LineFlag, given: string | undefined, former: string | undefined): string | undefined =>
    chooseLine(call, flag, given, former, hasReleases);
  const migration = line('--migrate', readMigration(call), installed?.migration);
  const asked = readBuild(call);
  const build = line('--build', asked.line, installed?.build);
  const needless = ['--build-env', '--no-submodules'].find((flag) => !hasReleases && call.flags.has(flag));
  if (needless !== undefined) throw usageError(`${needless} is for the pushes of --git`);
  const buildEnv = hasReleases ? [...new Set([...(installed?.buildEnv ?? []), ...asked.buildEnv])] : [];
  return {
    ...(test && { test }),
    ...(migration && { migration }),
    ...(build && { build }),
    ...(buildEnv.length > 0 && { buildEnv }),
    ...(hasReleases && (asked.skipsSubmodules || installed?.skipsSubmodules) && { skipsSubmodules: true }),
  };
}

/** A flag of the hook that the command line sets or removes. */
export function findHookFlag({ flags }: Invocation): HookFlag | null {
  const steps = Object.keys(flagsOfSteps) as readonly HookFlag[];
  return steps.find((step) => flagsOfSteps[step].some((flag) => flags.has(flag))) ?? null;
}

/** A test stays until the command line replaces or removes it. It comes from root's record, never from the hook, which the app can change. */
function chooseTest(
  call: Invocation,
  installed: InstalledService | undefined,
  needsOneProcess: boolean,
  hasReleases: boolean,
): TestCommand | undefined {
  const isRemoved = call.flags.has('--no-test');
  if (isRemoved && call.flags.has('--test')) throw usageError('give either --test or --no-test');
  const former = isRemoved ? undefined : installed?.test;
  const kept = former === undefined ? {} : { '--test': [former.command], '--test-timeout': [`${former.timeoutMs}ms`] };
  const test = readTestCommand({ ...call, flags: new Map([...Object.entries(kept), ...call.flags]) });
  if (test === undefined) return undefined;
  if (!hasReleases) throw usageError('--test is for the pushes of --git. Without them, use limpet deploy --test');
  if (needsOneProcess)
    throw usageError(
      "the app runs on one node, and the test of a push would start a second process beside it, so one may overwrite what the other has saved. If all the app's data is in a database, install with --nodes 2, or accept the risk with --keep-old 1m. Otherwise install with --no-test",
    );
  return test;
}

type LineFlag = '--migrate' | '--build';

/** The line of a migration or a build stays as the test does. */
function chooseLine(
  call: Invocation,
  flag: LineFlag,
  given: string | undefined,
  former: string | undefined,
  hasReleases: boolean,
): string | undefined {
  const [, removal] = flagsOfSteps[flag];
  const isRemoved = call.flags.has(removal);
  if (isRemoved && given !== undefined) throw usageError(`give either ${flag} or ${removal}`);
  if (given !== undefined && !hasReleases)
    throw usageError(
      `${flag} is for the pushes of --git. Without them, ${flag === '--migrate' ? "use limpet run '<command>' && limpet restart" : 'run the command yourself, and then limpet deploy'}`,
    );
  return isRemoved || !hasReleases ? undefined : (given ?? former);
}

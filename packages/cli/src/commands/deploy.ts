import { readTestCommand, testTimeoutFlag } from '@limpet/cli-base/deploy-test/test-runner';
import { parseArguments } from '@limpet/cli-base/line/arguments';
import {
  clientCommand,
  connect,
  type ExitCode,
  flag,
  type Invocation,
  jsonFlag,
  knownFlags,
} from '@limpet/cli-base/line/command';
import { noTrialFlag, readFlag, readVersion, versionFlags } from '@limpet/cli-base/line/flag-values';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { formatError } from '@limpet/cli-base/terminal/screen';
import { count, formatAge, ms } from '@limpet/cli-base/terminal/units';
import { duration, options, type ReleaseLink, whole } from '@limpet/config';
import { deployDefaults, LimpetError, verdicts } from '@limpet/core';
import type { DeployRelease } from '@limpet/service/push';
import type { QueryBody, QueryResult, Status, VersionStatus } from '@limpet/supervisor';
import { describeCanaries, describeFailures, describeRefusals, isPush } from '../output/deploy-notes.ts';
import { moveToRelease } from '../start/release-config.ts';

type RolloutStage = NonNullable<NonNullable<Status['rollout']>['stage']>;

const dayMs = 24 * 3_600_000;

const waitRemedy =
  "If all the app's data is in a database, limpet deploy --over 0s avoids this wait. It also turns off error monitoring, and can lose changes if the app keeps data in files";

export const deploy = clientCommand({
  name: 'deploy',
  usage: 'deploy [<file>] [--test <command>] [--keep-old <time>] [--over <time>] [options]',
  summary: 'deploys a new version of the app while the site keeps serving',
  about:
    'Starts the new version on new nodes, such as n5 to n8, moves the users to it, monitors it for errors, and then stops the old nodes. If the new version does not start, keeps crashing or fails too many requests, Limpet moves the users and their sessions back. With one node, new requests wait while the old process stops and the new one starts. After you stop the cluster, limpet start runs the deployed version only with --keep-deploy.',
  words: [0, 1],
  wordName: 'the file of the new version',
  flags: [
    flag(
      '--test <command>',
      'First starts the new version on a node that gets no users, and runs this shell command with the address of that node in BASE_URL. The deploy continues only if the command exits with 0. The tested version uses the live database.',
    ),
    testTimeoutFlag,
    flag(
      '--keep-old <time>',
      "How long the old version stays for open pages and streams. Default: the cluster's --keep-old.",
    ),
    flag(
      '--over <time>',
      'How long to take to move the sessions to the new version. Limpet then monitors that version for errors, usually for ten seconds. If Limpet stores no sessions, or with --keep-old, this flag sets the monitoring period instead. With 0s, all users switch at once, without monitoring. Default: 30s. With one node, passing this flag allows a second process.',
    ),
    flag('--nodes <n>', 'Number of nodes for the new version. Default: the current number.'),
    noTrialFlag,
    ...versionFlags,
    jsonFlag,
  ],
  examples: [
    ['limpet deploy', "redeploys the running app's file as it is on disk now"],
    ['limpet deploy dist/server.js', 'takes 30 to 40 seconds, and shows its progress'],
    ["limpet deploy new.js --test 'curl -fL $BASE_URL/'", 'deploys only if the new version serves its home page'],
    ['limpet deploy current/app.js', 'the release that a symlink points to'],
    ['limpet deploy "npm start"', 'a command, as with limpet start, in quotes'],
    ['limpet deploy new.js --errors 1', 'rolls back if more than 1 % of requests fail'],
  ],
  run: (call) => runDeploy(call, null),
});

/** Deploys the file that the command names, or the code of `canary`, which then ends. */
export async function runDeploy(call: Invocation, canary: string | null): Promise<ExitCode> {
  let body = await readDeploy(call, canary === null ? call.words[0] : undefined);
  const [test, runner] = [readTestCommand(call), call.testRunner];
  const ask = await connect(call);
  if (canary !== null) {
    const own = await ask('canary-program', { canary });
    const { cwd, envFiles = [] } = body.program;
    body = { ...body, program: { ...own, ...(cwd && { cwd }), envFiles: [...(own.envFiles ?? []), ...envFiles] } };
  }
  if (test !== undefined && runner !== undefined) {
    // It is imported late, because only a test needs http-proxy.
    const { testVersion } = await import('@limpet/cli-base/deploy-test/test-version');
    const tested = await testVersion(call, body, { ...test, runner });
    if (tested === null) return 1;
    // The link to the release may have changed during the test.
    body = { ...body, version: tested.name, program: tested.program };
  }
  const before = await ask('status', null);
  const made = await (canary === null ? ask('deploy', body) : ask('promote', { ...body, canary }));
  return followDeploy(call, made, before, canary);
}

/** Runs `limpet deploy` in a release to which `current` does not point yet, and has the supervisor move that symlink. */
export async function deployRelease(
  inRelease: Invocation,
  release: ReleaseLink,
  words: readonly string[],
  checksHomePage = false,
): ReturnType<DeployRelease> {
  const given = parseArguments(words, knownFlags(deploy));
  const flags = new Map([...inRelease.flags, ...given.flags]);
  const call = moveToRelease({ ...inRelease, ...given, flags }, release, release.folder);
  try {
    const ask = await connect(call);
    const isSupported = await ask('deploys-releases', null).catch((error: unknown) => {
      if (error instanceof LimpetError && ['LIMPET_BAD_COMMAND', 'LIMPET_OTHER_VERSION'].includes(error.code))
        return false;
      throw error;
    });
    if (!isSupported) return 'unsupported';
    const body = await readDeploy(call, call.words[0]);
    const before = await ask('status', null);
    const made = await ask('deploy-release', { ...body, program: { ...body.program, release }, checksHomePage });
    return (await followDeploy(call, made, before, null)) === 0 ? 'done' : 'failed';
  } catch (error) {
    if (!(error instanceof LimpetError)) throw error;
    call.screen.err('', formatError(error, call.screen));
    return 'failed';
  }
}

const readDeploy = async (call: Invocation, file: string | undefined): Promise<QueryBody<'deploy'>> => ({
  ...(await readVersion(call, file, deployDefaults.errorsMax)),
  overMs: readFlag<number>(call, '--over', duration(0, dayMs), deployDefaults.overMs),
  keepMs: readFlag<number | null>(call, '--keep-old', options.keepOld.reader, null),
  nodes: readFlag<number | null>(call, '--nodes', whole(1, 256), null),
  isErrorsDefault: !call.flags.has('--errors'),
  isOverDefault: !call.flags.has('--over'),
  skipsTrial: call.flags.has(noTrialFlag.flag),
});

function followDeploy(
  call: Invocation,
  made: QueryResult<'deploy'>,
  before: Status,
  canary: string | null,
): Promise<ExitCode> {
  // The status forgets a version's figures when that version ends.
  let [replaced] = before.versions;
  let deployed: VersionStatus | undefined;
  const wayBack = { file: before.appFile, isPushed: isPush(made.program?.release) };
  // A push and a CI keep every line, so they get no running figures.
  const isLog = !call.screen.isTerminal;
  return runToCompletion(call, {
    printsStepsOnce: isLog,
    warning: made.warning,
    endsWorkers: true,
    ...(canary === null ? verdicts.deploy(made.name) : verdicts.promote(made.name, canary)),
    onStatus({ versions }) {
      replaced = versions.find(({ name }) => name === replaced?.name) ?? replaced;
      deployed = versions.find(({ name }) => name === made.name) ?? deployed;
    },
    describe: (status) =>
      status.rollout?.from === canary
        ? `the users of ${canary} move to ${made.name}`
        : describeDeploy(status, made, isLog),
    notes(status) {
      // Without the watch, a version that has been rolled back would have stayed.
      const remedy = status.lastRecall?.version === made.name ? '' : `. ${waitRemedy}`;
      const waits = describeWait(status).map((wait) => wait + remedy);
      const old = replaced && { ...replaced, ...wayBack };
      return [
        ...(made.note === undefined ? [...describeTrial(status), ...waits] : [made.note]),
        ...(old ? describeFailures(status, made.name, old) : []),
        ...(old && deployed ? describeRefusals(status, deployed, old) : []),
        ...describeCanaries(status, [made.name, replaced?.name ?? '']),
      ];
    },
    done: (status) =>
      (canary === null ? '' : `${canary} is promoted, as ${made.name}: `) + describeResult(status, made),
  });
}

function describeDeploy(status: Status, made: QueryResult<'deploy'>, isLog: boolean): string {
  const { rollout, ring } = status;
  if (rollout === null) return describeMove(isLog ? { ...status, moving: null } : status);
  if (rollout.from === made.name)
    return `${made.name} is rolled back: ${rollout.isOneStep ? `the users go to ${rollout.to}` : 'its nodes are stopping'}`;
  if (status.versions.some(({ name, keptUntilMs }) => name === rollout.from && keptUntilMs !== null))
    return `${made.name} serves each page load, and is being monitored for errors`;
  if (rollout.stage !== undefined) return describeStage(rollout.stage, rollout);
  if (rollout.isOneStep && rollout.moved === 0) return `${made.name} starts, and then all users switch to it`;
  const [ready, all] = [made.nodes.filter((node) => ring.includes(node)).length, count(made.nodes.length, 'node')];
  if (rollout.moved === 0) return isLog ? `${made.name} starts on ${all}` : `${made.name} starts: ${ready} of ${all}`;
  if (rollout.moved < 100)
    return `${isLog ? '' : `${rollout.moved} % of `}the sessions are moving to ${made.name}; users without a session move last`;
  return status.versions.some(({ name, nodes }) => name === rollout.from && nodes.length > 0)
    ? `${made.name} serves all users, and is being monitored for errors`
    : `stopping the nodes of ${rollout.from}`;
}

function describeResult({ versions: [main, old] }: Status, made: QueryResult<'deploy'>): string {
  const names = `the nodes have new names: ${main?.nodes.join(', ')}`;
  if (old?.keptUntilMs == null || old.nodes.length === 0) return `${made.name} serves all users; ${names}`;
  return `${made.name} serves each page load; ${old.name} stays ${formatAge(old.keptUntilMs - Date.now())} for open pages; ${names}`;
}

function describeStage(stage: RolloutStage, { from, to }: { readonly from: string; readonly to: string }): string {
  return {
    trial: `${to} starts in a trial (a startup check that changes nothing), while ${from} serves`,
    stop: `${from} finishes its requests and stops`,
    start: `${to} starts, while requests wait`,
    watch: `${to} serves all users, and is being monitored for errors`,
  }[stage];
}

const describeTrial = ({ deployTrial }: Status): readonly string[] => (deployTrial === undefined ? [] : [deployTrial]);

export function describeWait({ deployWaitMs }: Status): readonly string[] {
  if (deployWaitMs === undefined) return [];
  return [`requests have waited up to ${ms(deployWaitMs)}, while one process stopped and the next one started`];
}

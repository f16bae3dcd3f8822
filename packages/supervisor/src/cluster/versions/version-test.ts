import { cpSync, existsSync, mkdirSync } from 'node:fs';
import type { Config } from '@limpet/config';
import { assert, messageOf } from '@limpet/core';
import { type AppVersion, nodesOf } from '../../base/desired-state.ts';
import { badCommand, ownReason } from '../../base/events.ts';
import { removeTestCluster } from '../../run-directory/remove-test-cluster.ts';
import { runDirectoryAt } from '../../run-directory/run-directory.ts';
import { ownFile, programOf, readOwnVariables } from '../../settings/releases.ts';
import { staticPlanOf } from '../../settings/static-plans.ts';
import type { ClusterWith } from '../context.ts';
import { ClusterUnderTest, type TestProgress } from './cluster-under-test.ts';

// The supervisor's part of `limpet deploy --test`. It runs the version, and the command line runs the owner's command.

export type VersionTestContext = ClusterWith<'operations' | 'port' | 'test' | 'startCluster' | 'readAgain'>;

const loopback = '127.0.0.1';
/** Nobody takes the processes of a test over, and nobody waits for its requests once it has ended. */
const endMs = 100;

/** Runs the version until `endTest`, or until the command that has asked for it is gone. */
export function startTest(cluster: VersionTestContext, version: AppVersion, callerGone: Promise<void>): void {
  runBeside(cluster, () => planVersion(cluster, version), callerGone);
}

/** The same for the files of a release to which the link of a site without an app does not point yet. */
export async function startFilesTest(
  cluster: VersionTestContext,
  release: string,
  callerGone: Promise<void>,
): Promise<void> {
  const given = await cluster.readAgain?.(release);
  const [live, pushed] = [cluster.options.staticPlan, given?.staticPlan];
  if (cluster.phase !== 'ready') throw badCommand('the cluster is starting or stopping');
  if (given?.app !== null || pushed === undefined) throw badCommand('the site has neither an app nor files to test');
  if (cluster.test !== null) throw badCommand('another release is being tested: wait until that ends');
  // Only the paths through the link show where the shared files are.
  const staticPlan = { ...pushed, sandboxed: [...pushed.sandboxed, ...(live?.sandboxed ?? [])] };
  const tested = { name: 'v1', nodes: [], instance: 0, sitePort: cluster.port.number };
  runBeside(cluster, () => ({ ...given, staticPlan, tested }), callerGone);
}

function runBeside(cluster: VersionTestContext, plan: () => Config, callerGone: Promise<void>): void {
  const test = new ClusterUnderTest(cluster.startCluster, () => {
    prepareRunDirectory(cluster);
    return keepApart(cluster, plan());
  });
  cluster.test = test;
  void callerGone.then(() => endTest(cluster, test, 'limpet deploy was interrupted'));
}

/** The tested worker has to take the same one of the app's servers for the site. With other keys, a shared store would take it for another app. */
function prepareRunDirectory({ run }: VersionTestContext): void {
  removeTestCluster(run.path);
  mkdirSync(run.testCluster, { recursive: true, mode: 0o700 });
  const own = runDirectoryAt(run.testCluster);
  for (const file of ['appPorts', 'keys'] as const) if (existsSync(run[file])) cpSync(run[file], own[file]);
}

function planVersion({ options, port, desired }: VersionTestContext, version: AppVersion): Config {
  const { app } = options;
  assert(app !== null, 'a cluster without an app refuses a test');
  const { name, nodes } = version;
  return {
    ...options,
    app: { ...programOf(app, version), env: { ...app.env, ...readOwnVariables(version) } },
    tested: { name, nodes, instance: nodesOf(desired.now).length, sitePort: port.number },
    staticPlan: staticPlanOf(options, version),
    nodes: 1,
  };
}

/** The site's own options, except those that would let the test meet users, or leave anything behind. */
function keepApart({ run, options: live }: VersionTestContext, options: Config): Config {
  return {
    ...options,
    balancerEntry: ownFile(live.balancerEntry, live.app),
    balancers: 1,
    host: loopback,
    port: 0,
    adminHost: loopback,
    adminPort: 0,
    redirectPort: null,
    inspectPort: null,
    passedSockets: undefined,
    trustProxy: [loopback],
    proxyProtocol: false,
    allMachines: false,
    watch: false,
    job: [],
    maxMemory: 0,
    runDir: run.testCluster,
    sessionLog: run.testCluster,
    keepSessions: false,
    orphanMs: endMs,
    stopMs: endMs,
  };
}

/** Throws LIMPET_BAD_COMMAND if there is none. */
export function runningTest({ test }: ClusterWith<'test'>): ClusterUnderTest {
  if (test === null) throw badCommand('the test has ended, because the supervisor that began it is gone');
  return test;
}

/** Stops the tested version, and records the result. `commandFailure` is null if the owner's command has passed. */
export async function endTest(
  cluster: ClusterWith<'operations' | 'test'>,
  test: ClusterUnderTest,
  commandFailure: string | null,
): Promise<TestProgress> {
  await test.stop().catch((error) => cluster.warn(`the tested version did not stop cleanly: ${messageOf(error)}`));
  const failure = test.failure ?? (commandFailure === null ? null : ownReason(commandFailure));
  if (cluster.test === test) {
    cluster.test = null;
    removeTestCluster(cluster.run.path);
    cluster.operations.step({ kind: 'test-ended', failure });
  }
  return { ...test.report(), failure: failure?.text ?? null };
}

import type { Duplex } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatDuration } from '@limpet/config';
import { LimpetError } from '@limpet/core';
import { type QueryBody, type QueryResult, removeTestCluster } from '@limpet/supervisor';
import { type Ask, connect, findRunDir, type Invocation } from '../line/command.ts';
import { pollMs, reportFailure } from '../line/long-running-command.ts';
import { ms } from '../terminal/units.ts';
import { openTestProxy, type TestTarget } from './test-proxy.ts';
import { runTestCommand } from './test-runner.ts';
import type { TestTraffic } from './test-traffic.ts';

/** A failed test shows so many of the app's last lines. */
const shownLinesMax = 30;

interface OwnersTest {
  readonly runner: Duplex;
  readonly timeoutMs: number;
}

type TestedVersion = Omit<TestTarget, 'url'> & { readonly name: string };
type TestOutcome = Omit<QueryResult<'test-progress'>, 'url'> & { readonly traffic: TestTraffic };

/** Tests the version that `body` would deploy. Resolves with that version if it has passed, and otherwise reports why it has not. */
export const testVersion = (
  call: Invocation,
  body: QueryBody<'deploy'>,
  test: OwnersTest,
): Promise<QueryResult<'test'> | null> => startAndTest(call, test, 'node', (ask, link) => ask('test', body, link));

/** The same for the files of a release, on a site without an app. */
export const testFiles = (call: Invocation, release: string, test: OwnersTest): Promise<TestedVersion | null> =>
  startAndTest(call, test, 'port', (ask, link) => ask('test-files', { release }, link));

async function startAndTest<Tested extends TestedVersion>(
  call: Invocation,
  test: OwnersTest,
  place: 'node' | 'port',
  start: (ask: Ask, link: AbortSignal) => Promise<Tested>,
): Promise<Tested | null> {
  const ask = await connect(call);
  const begin = performance.now();
  const say = (line: string): void => void (call.flags.has('--json') || call.screen.out(line));
  const link = new AbortController();
  try {
    const tested = await start(ask, link.signal);
    const { name } = tested;
    const show = (output: readonly string[]): void => {
      for (const line of output) call.screen.err(`${name} | ${line}`);
    };
    say(`${name} starts for its test, on a ${place} that gets no users`);
    const url = await awaitStart(ask, show);
    if (url !== null) say(`running the test against ${name}`);
    // The command writes to the terminal itself.
    call.screen.progress(null);
    const ran = url === null ? null : await runTest(ask, { ...tested, url }, test);
    const { failure, output } = await ask('end-test', { failure: ran?.failure ?? null });
    const traffic = ran === null ? [] : [ran.traffic.describe()];
    const advice = ran?.traffic.adviseQuotes(call.flags.get('--test')?.[0] ?? '') ?? [];
    if (failure === null) {
      say([`${name} has passed its test (${ms(Math.round(performance.now() - begin))})`, ...traffic].join('. '));
      const doubt = ran?.traffic.findDoubt(name);
      if (doubt) call.screen.err(`warning: ${[doubt, ...advice].join('. ')}`);
      return tested;
    }
    show([...(ran?.output ?? []), ...output].slice(-shownLinesMax));
    const { lastRecall } = await ask('status', null);
    const warning = lastRecall?.version === name ? (lastRecall.warning ?? []) : [];
    const verdict = `${name} has failed its test, and is not deployed: ${failure}`;
    reportFailure(call, [verdict, traffic, advice, warning].flat().join('. '));
    return null;
  } catch (error) {
    // A tested worker ends by itself when its supervisor is gone, unless it hangs.
    if (error instanceof LimpetError && error.code === 'LIMPET_UNSUPERVISED') removeTestCluster(await findRunDir(call));
    throw error;
  } finally {
    link.abort();
  }
}

/** Resolves with the URL of the tested version, or with null if that does not start. */
async function awaitStart(ask: Ask, show: (output: readonly string[]) => void): Promise<string | null> {
  for (;;) {
    const { url, failure, output } = await ask('test-progress', null);
    show(output);
    if (failure !== null) return null;
    if (url !== null) return url;
    await sleep(pollMs);
  }
}

/** Runs the owner's command until it ends, its time is up, or the tested node dies. */
async function runTest(ask: Ask, target: TestTarget, { runner, timeoutMs }: OwnersTest): Promise<TestOutcome> {
  const { port, traffic, close } = await openTestProxy(target);
  const ended = runTestCommand(runner, port).then((failure) => ({ failure }));
  let output: readonly string[] = [];
  try {
    for (const endsAt = performance.now() + timeoutMs; performance.now() < endsAt;) {
      const progress = await ask('test-progress', null);
      output = [...output, ...progress.output].slice(-shownLinesMax);
      const result = progress.failure === null ? await Promise.race([ended, sleep(pollMs, null)]) : progress;
      if (result !== null) return { failure: result.failure, output, traffic };
    }
    return {
      failure: `the command did not finish within ${formatDuration(timeoutMs)} (--test-timeout)`,
      output,
      traffic,
    };
  } finally {
    runner.destroy();
    close();
  }
}

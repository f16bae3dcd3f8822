import { createHistogram } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import autocannon from 'autocannon';
import { commandMs } from '../limpet-command.ts';
import { driveConnection } from './connection.ts';
import type { LoadOptions } from './options.ts';
import { type LoadCounters, type LoadResult, newCounters } from './report.ts';
import { LoadUser } from './user.ts';

/** This must exceed the 10 s that Limpet itself may add to a request. */
const responseWaitSeconds = 15;
/** Ends a run against a closed port, where autocannon would reconnect in a tight loop. */
const errorsMax = 2_000;
/** Time limit for the final read of all sessions. */
const checkMs = 30_000;

interface LoadControl {
  /** Receives a function that ends the load early. */
  readonly onStop?: (stop: () => void) => void;
  /** Receives a line each second. */
  readonly onProgress?: ((line: string) => void) | undefined;
  /** Called before the verification. */
  readonly onLoadEnd?: () => void;
  /** A kill, which a busy machine may delay. The load goes on after its `duration` until this has ended. */
  readonly killing?: Promise<unknown> | null;
}

/** Loads the app's counter over many sessions for `duration` seconds or `requests` requests, then verifies each session within `checkMs`. */
export async function runLoad(options: LoadOptions, url: string, control: LoadControl = {}): Promise<LoadResult> {
  const { onStop, onProgress, onLoadEnd, killing } = control;
  const tally = newCounters();
  // In microseconds: autocannon's own histogram resolves only whole milliseconds.
  const latency = createHistogram();
  const users = Array.from({ length: options.sessions }, () => new LoadUser(tally));
  const connections = Math.min(options.connections, options.sessions);
  const drivers: ReturnType<typeof driveConnection>[] = [];

  const startedAt = performance.now();
  const timeIsUp = sleep(1_000 * options.duration, null, { ref: false });
  let lastResponseAt = 0;
  const measured = await new Promise<autocannon.Result>((resolve, reject) => {
    const instance = autocannon(
      {
        url,
        connections,
        pipelining: 1,
        duration: options.duration + commandMs / 1_000,
        timeout: responseWaitSeconds,
        maxOverallRequests: Math.max(options.requests, connections),
        bailout: errorsMax,
        setupClient: (client) => {
          const first = drivers.length;
          const own = users.filter((_, index) => index % connections === first);
          drivers.push(driveConnection(client, own, latency));
        },
      },
      (error, result) => (error ? reject(error) : resolve(result)),
    );
    instance.on('response', () => {
      lastResponseAt = Date.now();
    });
    instance.on('tick', () => {
      const passed = Math.floor((performance.now() - startedAt) / 1000);
      const time = passed > options.duration ? `${passed} s` : `${passed} of ${options.duration} s`;
      onProgress?.(`${time}: ${tally.requests} requests, ${tally.errors} errors, ${tally.lost} lost`);
    });
    onStop?.(() => instance.stop());
    void Promise.all([timeIsUp, killing]).then(() => instance.stop());
  });
  const seconds = (performance.now() - startedAt) / 1000;
  onLoadEnd?.();
  for (const driver of drivers) driver.finish();
  const answered = tally.requests - tally.errors;

  const checking = setInterval(() => onProgress?.(`checking sessions: ${tally.checked} of ${options.sessions}`), 250);
  await verifyAll(users, connections, url, tally).finally(() => clearInterval(checking));
  return {
    url,
    sessions: options.sessions,
    connections,
    seconds,
    lastResponseAt,
    requestsPerSecond: answered / seconds,
    latencyMs: { p50: latency.percentile(50) / 1_000, p99: latency.percentile(99) / 1_000 },
    table: autocannon.printResult(measured, { outputStream: process.stdout }),
    tally,
  };
}

/** Reads each session once after the run, to verify that its last acknowledged write is still there. */
async function verifyAll(
  users: readonly LoadUser[],
  width: number,
  url: string,
  counters: LoadCounters,
): Promise<void> {
  const until = AbortSignal.timeout(checkMs);
  const waiting = users.filter((user) => user.wasAsked);
  const work = async (): Promise<void> => {
    for (let user = waiting.pop(); user; user = waiting.pop()) {
      if (user.isKnown && (await readCounter(user, url, until))) counters.checked += 1;
      else counters.unchecked += 1;
    }
  };
  await Promise.all(Array.from({ length: width }, work));
}

const triesMax = 5;
const pauseMs = 200;

async function readCounter(user: LoadUser, url: string, until: AbortSignal): Promise<boolean> {
  for (let tries = 0; tries < triesMax && !until.aborted; tries += 1) {
    user.askLast();
    try {
      const response = await fetch(new URL('/api/counter', url), {
        headers: { accept: 'application/json', cookie: user.cookie ?? '' },
        signal: until,
      });
      const answer = {
        status: response.status,
        body: await response.text(),
        outcome: response.headers.get('limpet-outcome'),
      };
      if (user.answered(answer, response.headers.getSetCookie())) return true;
    } catch {
      // A read is safe to retry.
    }
    await sleep(pauseMs);
  }
  return false;
}

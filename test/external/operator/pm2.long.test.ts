import { once } from 'node:events';
import { Agent } from 'node:http';
import { describe, expect, test } from 'vitest';
import WebSocket from 'ws';
import { fetchOnce, type RequestOptions } from '../../support/client.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type Comparison, compare, type Manager } from './managers.ts';

/** Each request has a new connection, so that pm2 chooses a process for it. */
const send = ({ url }: Manager, path: string, options: RequestOptions = {}) =>
  fetchOnce(url + path, { agent: new Agent(), ...options });
const post = (manager: Manager, path: string) => send(manager, path, { method: 'POST' });
const pidOf = async (manager: Manager, path: string): Promise<number> => (await post(manager, path)).json<number>();

/** The app's lines on standard output, without those of its start. */
const linesOf = ({ printed }: Manager): readonly string[] =>
  printed.stdout.split('\n').filter((line) => line.includes('app: ') && !line.includes('app: listening'));
const prints = ({ printed }: Manager, text: string, times = 1) =>
  waitUntil(() => (printed.stdout + printed.stderr).split(text).length > times, { what: `"${text}" in the output` });

/** Waits for the process that replaces `pid`, and returns the status that clients then get. */
async function statusAfter(manager: Manager, pid: number): Promise<number> {
  await waitUntil(() => !isRunning(pid), { what: `the end of process ${pid}` });
  await prints(manager, 'app: listening', 3);
  return (await send(manager, '/')).status;
}

function expectSame<T>({ pm2, limpet }: Comparison<T>, expected: T): void {
  expect({ pm2, limpet }).toEqual({ pm2: expected, limpet: expected });
}

/** A difference is allowed only if Limpet has said `words`. */
function expectAnnounced<T>(
  { said, ...seen }: Comparison<T>,
  expected: Omit<Comparison<T>, 'said'>,
  words: RegExp,
): void {
  expect(seen).toEqual(expected);
  expect(said).toMatch(words);
}

describe('after a start', () => {
  test('the app sees the client behind its one proxy', async () => {
    const headers = { 'x-forwarded-for': '198.51.100.1, 203.0.113.7', 'x-forwarded-proto': 'https' };
    const seen = await compare(async (manager) => {
      const { ip, protocol } = (await send(manager, '/', { headers })).json();
      return { ip, protocol };
    });
    expectSame(seen, { ip: '203.0.113.7', protocol: 'https' });
  });

  test('connections stay open as long as the app says', async () => {
    const seen = await compare(async ({ url }) => (await fetchOnce(url)).headers['keep-alive']);
    expectSame(seen, 'timeout=620');
  });

  test('Limpet says that it does not limit the requests of a connection', async () => {
    const seen = await compare(async ({ url }) => (await fetchOnce(url)).headers.connection, 'REQUESTS_MAX=1');
    expectAnnounced(seen, { pm2: 'close', limpet: 'keep-alive' }, /maxRequestsPerSocket\. Limpet does not apply it/);
  });

  test("the app's lines reach standard output unchanged", async () => {
    const seen = await compare(async (manager) => {
      await post(manager, '/log');
      await prints(manager, 'quoted');
      await prints(manager, 'payment failed');
      // pino and the console write independently of each other.
      return [...linesOf(manager)].sort().reverse();
    });
    expectSame(seen, [
      '{"level":50,"order":7,"msg":"app: payment failed"}',
      'app: \u001b[32mgreen\u001b[0m\tand "quoted"',
    ]);
  });

  test("Limpet says that the app's standard error is in its standard output", async () => {
    const seen = await compare(async (manager) => {
      await post(manager, '/log');
      await prints(manager, 'standard error of the app');
      return manager.printed.stdout.includes('standard error of the app') ? 'stdout' : 'stderr';
    });
    expectAnnounced(seen, { pm2: 'stderr', limpet: 'stdout' }, /standard output and standard error both appear/);
  });
});

describe('an app that cannot start', () => {
  test('has its error printed, and ends both managers, Limpet with a failure', async () => {
    const seen = await compare(async (manager) => {
      await prints(manager, 'the database is not there');
      return manager.ended;
    }, 'SETTING=broken');
    // pm2-runtime means to exit with 2. On a busy machine its daemon, which runs in the same process, comes first with a 0.
    expect([2, 0]).toContain(seen.pm2);
    expect(seen.limpet).toBe(1);
  });
});

describe('a process of the app', () => {
  test('is replaced after a crash, and Limpet answers the request that has caused it', async () => {
    const seen = await compare(async (manager) => {
      const got = await post(manager, '/crash').then(
        ({ status }) => status,
        ({ code }) => code,
      );
      await prints(manager, 'Error: the app has crashed');
      await prints(manager, 'app: listening', 3);
      return [got, (await send(manager, '/')).status];
    });
    expectAnnounced(seen, { pm2: ['ECONNRESET', 200], limpet: [502, 200] }, /"event":"died".*the app has crashed/);
  });

  test('is replaced after it has sent SIGTERM to itself', async () => {
    expectSame(await compare(async (manager) => statusAfter(manager, await pidOf(manager, '/signal'))), 200);
  });

  test('is replaced when it leaks, and runs its own shutdown', async () => {
    const seen = await compare(async (manager) => {
      const status = await statusAfter(manager, await pidOf(manager, '/leak'));
      await prints(manager, 'app: closed');
      return status;
    });
    expectSame(seen, 200);
  });

  test('that hangs is left alone by pm2, and Limpet says that it replaces it', async () => {
    const pids = { pm2: 0, limpet: 0 };
    const seen = await compare(async (manager, name) => {
      pids[name] = await pidOf(manager, '/hang');
      await waitUntil(() => pids.limpet > 0 && !isRunning(pids.limpet), { what: 'Limpet to act' });
      return isRunning(pids[name]);
    });
    expectAnnounced(seen, { pm2: true, limpet: false }, /is killed for hanging/);
  });
});

describe('a rolling restart', () => {
  test('gives all processes the changed variables, and fails no request under Limpet', async () => {
    const statuses = new Set<number>();
    const seen = await compare(async (manager, name) => {
      let isOver = false;
      manager.setEnv('SETTING=second');
      const restarted = manager.restart().finally(() => {
        isOver = true;
      });
      // pm2 sometimes never answers a connection that it has accepted during a reload.
      while (name === 'limpet' && !isOver) statuses.add((await send(manager, '/')).status);
      await restarted;
      const responses = await Promise.all(Array.from({ length: 20 }, () => send(manager, '/')));
      return new Set(responses.map((response) => response.json().setting));
    });
    expectSame(seen, new Set(['second']));
    expect(statuses).toEqual(new Set([200]));
  });
});

describe('a stop', () => {
  test("finishes a running request, closes a WebSocket with a frame, runs the app's shutdown, and exits with 0", async () => {
    const seen = await compare(async (manager) => {
      const socket = new WebSocket(manager.url.replace('http', 'ws'));
      await once(socket, 'open');
      const closed = once(socket, 'close');
      const slow = send(manager, '/slow');
      await prints(manager, 'a slow request has begun');
      const exitCode = await manager.stop();
      const hasClosed = linesOf(manager).includes('app: closed');
      return { body: (await slow).body, closeCode: (await closed)[0], hasClosed, exitCode };
    });
    expectSame(seen, { body: 'done', closeCode: 1001, hasClosed: true, exitCode: 0 });
  });

  test('ends the browser that the app has started', async () => {
    const seen = await compare(async (manager) => {
      const pid = await pidOf(manager, '/browser');
      await manager.stop();
      return waitUntil(() => !isRunning(pid), { what: 'the end of the browser' }).catch(() => false);
    });
    expectSame(seen, true);
  });
});

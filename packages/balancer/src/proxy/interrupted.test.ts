import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Death, nodeIdAt } from '@limpet/core';
import { processPace } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { get, raw, TestCluster, type TestWorker, until, type WorkerHandler } from '../../testing/harness.ts';
import { promptCloseMs, quarantineWaitMs } from '../limits/limits.ts';

const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
let cluster: TestCluster;
let port: number;
let cookie: string;
let warnings: string[];
afterEach(() => cluster.close());

const respond: WorkerHandler = (request, response) => void request.resume().on('end', () => response.end('ok'));
const urlsAt = ({ received }: TestWorker): string[] => received.map(({ url }) => url);
const post = (path: string, bytes = 0): string =>
  get(path, [cookie, `Content-Length: ${bytes}`], 'POST') + 'x'.repeat(bytes);

/** Resolves when the balancer has read all that was sent before. */
async function letBalancerRun(): Promise<void> {
  for (const _ of [1, 2]) await raw(port, 'GET * HTTP/1.1\r\nHost: a\r\n\r\n');
}

async function sendAndLeave(request: string): Promise<void> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.write(request);
  await letBalancerRun();
  socket.resetAndDestroy();
  await letBalancerRun();
}

/** Starts a cluster whose n1 reads its first `reads` connections and then blocks. Returns the function that ends n1. */
async function startBlocked(nodes: number, reads: number, atN2 = respond): Promise<(cause: Death['cause']) => void> {
  warnings = [];
  const warn = (_: object, text?: string): void => void warnings.push(text ?? '');
  const welcome = { deadlineMs: 60_000, startWaitMs: 60_000 };
  cluster = new TestCluster({ nodes, welcome, log: { debug: () => {}, warn, error: warn } });
  const accepted: Socket[] = [];
  const worker = createServer({ pauseOnConnect: true, allowHalfOpen: true }, (socket) => {
    if (accepted.push(socket) <= reads) socket.resume();
  });
  await once(worker.listen(cluster.socketOf(n1)), 'listening');
  if (nodes > 1) await cluster.addWorker(n2, atN2);
  port = await cluster.start(null);
  cookie = `Cookie: JSESSIONID=${cluster.sessionAt(n1)}`;
  return (cause) => {
    worker.close();
    for (const socket of accepted) socket.destroy();
    cluster.publishWithout([n1], [{ node: n1, incarnation: 1, cause, how: '', running: null }]);
  };
}

/** n1 is back, at the first step of its slow start. */
function publishReturn(): void {
  const { view } = cluster;
  const members = { ...view.members, [n1]: { id: n1, incarnation: 2 } };
  const slowStart = { nodes: { [n1]: 1 / 256 }, shift: 1 };
  cluster.publish({ ...view, number: view.number + 1, ring: [n1, ...view.ring], members, slowStart });
}

// Only Linux tells whether a closed socket had unread bytes.
describe('when a blocked worker dies', () => {
  beforeEach(({ skip }) => skip(process.platform !== 'linux', 'only Linux has sockets that prove a request unread'));

  test('a read whose client has left is not sent again, and an unread write runs once', async () => {
    const end = await startBlocked(2, 0);
    for (const request of [get('/read', [cookie]), post('/write')]) await sendAndLeave(request);
    end('killed');
    expect((await raw(port, get('/later', [cookie]))).status).toBe(200);
    expect(urlsAt(cluster.worker(n2))).toEqual(['/write', '/later']);
  });

  test('requests that lay unread do not clear the one that was running', async () => {
    const end = await startBlocked(2, 1);
    const report = raw(port, get('/report', [cookie]));
    await letBalancerRun();
    const click = raw(port, get('/click', [cookie]));
    await letBalancerRun();
    end('self');
    expect((await click).status).toBe(200);
    cluster.settle();
    expect(JSON.parse((await report).body)).toMatchObject({ status: 502, outcome: 'unknown' });
    expect(urlsAt(cluster.worker(n2))).toEqual(['/click']);
  });

  test.each([
    { result: 'unread', bytes: 8_000, prior: undefined },
    { result: 'running', bytes: 40_000, prior: 'nothing' },
  ])('a waiting POST counts as $result after one of $bytes bytes on its connection', async ({ bytes, prior }) => {
    cluster = new TestCluster({ nodes: 2, welcome: { deadlineMs: 60_000 } });
    const sockets: Socket[] = [];
    port = await cluster.start((request, response) => {
      sockets.push(request.socket);
      respond(request, response);
    });
    cookie = `Cookie: JSESSIONID=${cluster.sessionAt(n1)}`;
    await raw(port, post('/first', bytes));
    await letBalancerRun();
    sockets[0]?.pause();
    const second = raw(port, post('/second'));
    await letBalancerRun();
    cluster.worker(n1).die();
    cluster.publishWithout([n1]);
    await second;
    expect(urlsAt(cluster.worker(n1))).toEqual(['/first']);
    expect(cluster.worker(n2).received.map(({ headers }) => headers['limpet-prior'])).toEqual([prior]);
  });

  test("a session's next write is sent only when the app has got the one before", async () => {
    const responses: ServerResponse[] = [];
    const end = await startBlocked(2, 0, (_, response) => void responses.push(response));
    for (const path of ['/1', '/2']) await sendAndLeave(post(path));
    end('killed');
    await until(() => responses.length > 0);
    await letBalancerRun();
    expect(urlsAt(cluster.worker(n2))).toEqual(['/1']);
    expect(cluster.worker(n2).received[0]?.headers['limpet-admit']).toBe('1');
    responses[0]?.end();
    await until(() => responses.length > 1);
  });
});

test('counts a crash against the running request although its client has left', async () => {
  const end = await startBlocked(2, 1);
  await sendAndLeave(get('/export', [cookie]));
  await sleep(promptCloseMs + 50);
  end('self');
  await until(() => warnings.includes('a request may have crashed the node that ran it'));
  expect(urlsAt(cluster.worker(n2))).toEqual([]);
});

describe('a page that was the only open request in a crash', () => {
  /** n1 has crashed, and is not back. `atN2` gets the responses that n2 has to send. */
  async function crashAlone(nodes: number, atN2: ServerResponse[]) {
    const end = await startBlocked(nodes, 1, (_, response) => void atN2.push(response));
    // Chosen while n1 is in the ring, so that the session stays at n2 when n1 returns.
    const other = `Cookie: JSESSIONID=${cluster.sessionAt(n2)}`;
    const report = raw(port, get('/report', [cookie]));
    await letBalancerRun();
    end('self');
    await until(() => warnings.includes('a request may have crashed the node that ran it'));
    return { report, other };
  }

  test('waits until the node is back, however many others serve, and then runs for one user at a time', async () => {
    const responses: ServerResponse[] = [];
    const { report, other } = await crashAlone(4, responses);
    const later = Array.from({ length: 8 }, () => raw(port, get('/report', [other])));
    await sleep(quarantineWaitMs + 200);
    expect(responses.length).toBe(0);
    cluster.settle();
    await report;
    // One response clears the page, but the next request that has waited may be one that crashes.
    for (const at of later.keys()) {
      await until(() => responses.length > at);
      await letBalancerRun();
      expect(responses.length).toBe(at + 1);
      responses[at]?.end();
    }
    for (const { status } of await Promise.all(later)) expect(status).toBe(200);
  });

  test('runs side by side for the users who come after its first response', async () => {
    const responses: ServerResponse[] = [];
    const { report, other } = await crashAlone(2, responses);
    cluster.settle();
    await report;
    for (const count of [1, 8]) {
      const clicks = Array.from({ length: count }, () => raw(port, get('/report', [other])));
      await until(() => responses.length === count);
      for (const response of responses.splice(0)) response.end();
      for (const { status } of await Promise.all(clicks)) expect(status).toBe(200);
    }
  });

  test('runs for others during the slow start of the node, while its own error page waits for the end of that', async () => {
    const responses: ServerResponse[] = [];
    const { report, other } = await crashAlone(2, responses);
    const later = raw(port, get('/report', [other]));
    publishReturn();
    await until(() => responses.length > 0);
    responses[0]?.end();
    expect((await Promise.race([report, later])).status).toBe(200);
    cluster.settle();
    expect((await report).status).toBe(502);
  });
});

test('retries the clicks beside a crash when the node is back, before its slow start has ended', async () => {
  const end = await startBlocked(2, 2);
  const clicks = ['/a', '/b'].map((path) => raw(port, get(path, [cookie])));
  await letBalancerRun();
  end('self');
  await cluster.addWorker(n1, respond, 2);
  publishReturn();
  expect((await Promise.all(clicks)).map(({ status }) => status)).toEqual([200, 200]);
});

test('does not count a crash against a long poll that the living worker had closed', async () => {
  await startBlocked(2, 0, () => {});
  const worker = cluster.worker(n2);
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
  await sendAndLeave(get('/poll', [`Cookie: JSESSIONID=${cluster.sessionAt(n2)}`]));
  await until(() => worker.received.length === 1 && worker.sockets.size === 0);
  await letBalancerRun();
  worker.die();
  cluster.publishWithout([n2], [{ node: n2, incarnation: 1, cause: 'self', how: '', running: null }]);
  await letBalancerRun();
  expect(warnings).toEqual([]);
});

test.each([40_000, 100_000])('sends a POST of %i bytes again if its dead worker had not started it', async (bytes) => {
  const end = await startBlocked(2, 1, (request, response) => {
    response.writeProcessing();
    respond(request, response);
  });
  const response = raw(port, post('/large', bytes));
  await letBalancerRun();
  end('killed');
  expect((await response).status).toBe(200);
  expect(cluster.worker(n2).received.map(({ headers }) => headers['limpet-prior'])).toEqual([undefined]);
});

test('tells the next worker that a large POST may have run if the dead one had announced its start', async () => {
  const end = await startBlocked(3, 0);
  const n3 = await cluster.addWorker(nodeIdAt(3), (_, response) => response.writeProcessing());
  cookie = `Cookie: JSESSIONID=${cluster.sessionAt(nodeIdAt(3))}`;
  end('killed');
  const response = raw(port, post('/large', 40_000));
  await until(() => n3.received.length === 1);
  n3.die();
  cluster.publishWithout([nodeIdAt(3)]);
  await response;
  expect(cluster.worker(n2).received.map(({ headers }) => headers['limpet-prior'])).toEqual(['nothing']);
});

test("reports a stopped node's last requests at once, before another version can have its name", async () => {
  vi.spyOn(processPace, 'every').mockReturnValue(() => {});
  onTestFinished(() => void vi.restoreAllMocks());
  await startBlocked(2, 0);
  await raw(port, get('/', [`Cookie: JSESSIONID=${cluster.sessionAt(n2)}`]));
  cluster.publishWithout([n2]);
  await cluster.until('traffic');
  const nodes = cluster.told.flatMap((message) => (message.kind === 'traffic' ? message.nodes : []));
  expect(nodes.find(({ node }) => node === n2)?.codes.map(([code]) => code)).toEqual([200]);
});

test('keeps no read for a client that leaves while no worker can take it, but keeps its write', async () => {
  (await startBlocked(1, 0))('killed');
  await letBalancerRun();
  for (const request of [get('/read'), post('/write')]) await sendAndLeave(request);
  const next = await cluster.addWorker(n1, respond, 2);
  const members = { [n1]: { id: n1, incarnation: 2 } };
  cluster.publish({ ...cluster.view, number: cluster.view.number + 1, ring: [n1], members });
  await until(() => next.received.length > 0);
  await raw(port, get('/later'));
  expect(urlsAt(next)).toEqual(['/write', '/later']);
});

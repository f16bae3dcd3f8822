import { type Death, type NodeId, nodeIdAt, planRetries } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { get, raw, startNamed, TestCluster, until, type WorkerHandler } from '../../testing/harness.ts';
import { retryHoldMs } from '../limits/limits.ts';

const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
let cluster: TestCluster;
afterEach(() => cluster.close());

/** At the first report of a broken connection the next view is without the member. */
function publishOnReset(cause: Death['cause']): void {
  const done = new Set<NodeId>();
  cluster.onTold = (message) => {
    if (message.kind !== 'reset' || done.has(message.node)) return;
    done.add(message.node);
    cluster.publishWithout([message.node], [{ node: message.node, incarnation: 1, cause, how: '', running: null }]);
  };
}

async function startWith(handlerOf: (name: NodeId) => WorkerHandler, nodes = 2, deadlineMs = 10_000): Promise<number> {
  cluster = new TestCluster({ nodes, welcome: { deadlineMs } });
  return startNamed(cluster, handlerOf);
}

const cookieAt = (node: NodeId): string => `Cookie: JSESSIONID=${cluster.sessionAt(node)}`;

describe('retries after a death', () => {
  test('runs as many retries at a time as the budget allows, and fails none', async () => {
    const count = 25;
    let atOnce = 0;
    let most = 0;
    const held: (() => void)[] = [];
    const port = await startWith((name) => (_, response) => {
      if (name === n1) return;
      atOnce += 1;
      most = Math.max(most, atOnce);
      held.push(() => {
        atOnce -= 1;
        response.end(name);
      });
    });
    publishOnReset('killed');
    const responses = Promise.all(Array.from({ length: count }, () => raw(port, get('/', [cookieAt(n1)]))));
    await until(() => cluster.worker(n1).received.length === count);
    cluster.worker(n1).die();
    await until(() => held.length === planRetries(count));
    let answered = 0;
    while (answered < count) {
      await until(() => held.length > 0);
      held.shift()?.();
      answered += 1;
    }
    expect(new Set((await responses).map(({ body }) => body))).toEqual(new Set([n2]));
    expect([most, cluster.worker(n2).received.length]).toEqual([planRetries(count), count]);
  });

  test('does not let slow retries block the others', async () => {
    const count = 21;
    const held: (() => void)[] = [];
    const port = await startWith((name) => (_, response) => {
      if (name === n2) held.push(() => response.end(name));
    });
    publishOnReset('killed');
    const responses = Promise.all(Array.from({ length: count }, () => raw(port, get('/', [cookieAt(n1)]))));
    await until(() => cluster.worker(n1).received.length === count);
    cluster.worker(n1).die();
    const from = performance.now();
    await until(() => held.length === count);
    expect(performance.now() - from).toBeGreaterThan(2 * retryHoldMs - 100);
    for (const end of held) end();
    expect((await responses).every(({ status }) => status === 200)).toBe(true);
  });
});

describe('the time ends while a request waits', () => {
  /** Two requests run at a worker when it crashes. The cluster never recovers, so both wait in the crash quarantine. */
  async function suspectsOf(method: string): Promise<{ status: number; head: string; body: string }> {
    const port = await startWith(() => () => {}, 2, 300);
    publishOnReset('self');
    const both = Promise.all([1, 2].map(() => raw(port, get('/', [cookieAt(n1), 'Content-Length: 0'], method))));
    await until(() => cluster.worker(n1).received.length === 2);
    cluster.worker(n1).die();
    const [first, second] = await both;
    expect(cluster.worker(n2).received).toEqual([]);
    expect(first?.status).toBe(second?.status);
    return first as { status: number; head: string; body: string };
  }

  test('responds to a safe method whose node died with 503 and Retry-After', async () => {
    const response = await suspectsOf('GET');
    expect(response.status).toBe(503);
    expect(response.head).toMatch(/limpet-outcome: unknown/i);
    expect(response.head).toMatch(/retry-after: 1/i);
    expect(JSON.parse(response.body)).toMatchObject({ code: 'LIMPET_NOT_ANSWERED', outcome: 'unknown' });
  });

  test('responds to any other method with 502 and no Retry-After', async () => {
    const response = await suspectsOf('DELETE');
    expect(response.status).toBe(502);
    expect(response.head).toMatch(/limpet-outcome: unknown/i);
    expect(response.head).not.toMatch(/retry-after/i);
  });

  test('responds with 502 to a GET that a living worker may still run', async () => {
    const port = await startWith(() => (request) => request.socket.destroy(), 1, 1_300);
    const asked = raw(port, get('/'));
    await until(() => cluster.worker(n1).received.length === 1);
    cluster.worker(n1).server.close();
    for (const socket of cluster.worker(n1).sockets) socket.destroy();
    const response = await asked;
    expect(response.status).toBe(502);
    expect(response.head).not.toMatch(/retry-after/i);
  });
});

describe("the order of a session's requests", () => {
  const urlsAt = (node: NodeId): readonly string[] =>
    cluster.worker(node).received.flatMap(({ url }) => (url === '/other' ? [] : [url]));
  /** The balancer has read all that was sent to it before. */
  const roundTrip = (port: number): Promise<unknown> => raw(port, get('/other', [cookieAt(n2)]));

  test('holds a request back while the one before it waits for the view that a 421 has named', async () => {
    const port = await startWith(
      (name) => (_, response) =>
        (name === n1
          ? response.writeHead(421, { 'limpet-verdict': 'not-executed', 'limpet-view': '1.2' })
          : response
        ).end(),
      2,
      600_000,
    );
    const cookie = cookieAt(n1);
    const first = raw(port, get('/first', [cookie], 'POST'));
    await until(() => urlsAt(n1).length === 1);
    await roundTrip(port);
    const second = raw(port, get('/second', [cookie], 'POST'));
    await roundTrip(port);
    cluster.publishWithout([n1]);
    expect([(await first).status, (await second).status]).toEqual([200, 200]);
    expect([urlsAt(n1), urlsAt(n2)]).toEqual([['/first'], ['/first', '/second']]);
  });
});

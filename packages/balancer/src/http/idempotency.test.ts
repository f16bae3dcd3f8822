import { nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { get, raw, TestCluster, until } from '../../testing/harness.ts';

const n1 = nodeIdAt(1);
const n2 = nodeIdAt(2);
let cluster: TestCluster;
afterEach(() => cluster.close());

const post = (path: string, body: string, lines: readonly string[] = []): string =>
  `${get(path, [...lines, `Content-Length: ${Buffer.byteLength(body)}`], 'POST')}${body}`;

/** The digests of the key and of the request, as the worker received them. */
async function told(port: number, request: string): Promise<readonly string[]> {
  const before = cluster.worker(n1).received.length;
  expect((await raw(port, request)).status).toBe(200);
  return String(cluster.worker(n1).received[before]?.headers['limpet-key'] ?? '').split('.');
}

describe('a request with an Idempotency-Key', () => {
  test('treats a quoted and a bare key alike, and forwards the header unchanged', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const [bare, quoted, other] = [
      await told(port, post('/a', 'x', ['Idempotency-Key: k-1'])),
      await told(port, post('/a', 'x', ['Idempotency-Key: "k-1"'])),
      await told(port, post('/a', 'x', ['Idempotency-Key: k-2'])),
    ];
    expect(quoted).toEqual(bare);
    expect(other[0]).not.toBe(bare[0]);
    expect(other[1]).toBe(bare[1]);
    expect(cluster.worker(n1).received[1]?.headers['idempotency-key']).toBe('"k-1"');
  });

  test('gives another method, target or body another fingerprint, and ignores other headers', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const key = 'Idempotency-Key: k';
    const prints = new Set<string | undefined>();
    for (const request of [
      post('/a', 'x', [key]),
      post('/a?q', 'x', [key]),
      post('/a', 'y', [key]),
      post('/a', '', [key]),
      get('/a', [key], 'DELETE'),
      post('/a', 'z'.repeat(70_000), [key]),
      post('/a', 'z'.repeat(70_001), [key]),
      post('/a', `y${'z'.repeat(69_999)}`, [key]),
    ])
      prints.add((await told(port, request))[1]);
    expect(prints.size).toBe(8);
    expect(prints).toContain((await told(port, post('/a', 'x', [key, 'X-Other: 1'])))[1]);
    const chunked = `${get('/a', [key, 'Transfer-Encoding: chunked'], 'POST')}1\r\nx\r\n0\r\n\r\n`;
    expect((await told(port, chunked))[1]).toBe((await told(port, post('/a', 'x', [key])))[1]);
  });

  test.each([
    ['sent twice', ['Idempotency-Key: a', 'Idempotency-Key: a']],
    ['empty', ['Idempotency-Key: ']],
    ['no string and no word', ['Idempotency-Key: a b']],
    ['too long', [`Idempotency-Key: ${'k'.repeat(256)}`]],
  ])('refuses a key with 400 before it reaches a worker: %s', async (_, lines) => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    const response = await raw(port, post('/a', 'x', lines));
    expect([response.status, JSON.parse(response.body).code]).toEqual([400, 'LIMPET_KEY_MALFORMED']);
    expect(cluster.worker(n1).received).toEqual([]);
  });

  test('ignores a key on a safe method, and one forged as an internal header', async () => {
    cluster = new TestCluster({ nodes: 1 });
    const port = await cluster.start();
    expect(await told(port, get('/a', ['Idempotency-Key: a b']))).toEqual(['']);
    expect(await told(port, post('/a', 'x', [`Limpet-Key: ${'a'.repeat(22)}.${'a'.repeat(22)}`]))).toEqual(['']);
  });

  test.each([
    ['running', 409, 'LIMPET_KEY_RUNNING', 'running', '1'],
    ['reused', 422, 'LIMPET_KEY_REUSED', 'not-executed', undefined],
  ])(
    'turns the verdict %s into a %i page in the format that Accept asks for',
    async (verdict, status, code, outcome, after) => {
      cluster = new TestCluster({ nodes: 1 });
      const port = await cluster.start((request, response) => {
        request.resume();
        response.setHeader('limpet-verdict', verdict);
        response.statusCode = status;
        response.end();
      });
      const response = await raw(port, post('/a', 'x', ['Idempotency-Key: k']));
      expect([response.status, JSON.parse(response.body).code]).toEqual([status, code]);
      expect(/limpet-outcome: (.*)/i.exec(response.head)?.[1]?.trim()).toBe(outcome);
      expect(/retry-after: (.*)/i.exec(response.head)?.[1]?.trim()).toBe(after);
      const page = await raw(port, post('/a', 'x', ['Idempotency-Key: k', 'Accept: text/html']));
      expect([page.status, page.body.startsWith('<!doctype html>')]).toEqual([status, true]);
    },
  );
});

describe('a replayable request whose worker dies', () => {
  /** n1 dies at the first request; the next view is without it at the first report. */
  async function startDying(replayable: readonly string[] = []): Promise<number> {
    cluster = new TestCluster({ nodes: 2, welcome: { replayable } });
    const port = await cluster.start((request, response) => {
      request.resume();
      const isFirst = cluster.worker(n1).sockets.has(request.socket);
      if (isFirst) cluster.worker(n1).die();
      else response.end('n2');
    });
    let isTold = false;
    cluster.onTold = (message) => {
      if (message.kind !== 'reset' || isTold) return;
      isTold = true;
      const death = { node: n1, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
      cluster.publishWithout([n1], [death]);
    };
    return port;
  }

  /** Sends without a session until one came to n1. */
  async function untilDeath(port: number, request: string): Promise<readonly string[]> {
    const responses: string[] = [];
    while (cluster.worker(n1).received.length === 0) {
      const { status, body } = await raw(port, request);
      responses.push(status === 200 ? body : String(status));
    }
    await until(() => cluster.view.number === 2);
    return responses;
  }

  test.each([
    ['with a key', [], ['Idempotency-Key: k'], '502'],
    ['of a declared route', ['POST /cart/*'], [], 'n2'],
    ['of another route', ['POST /cart', 'PATCH /cart/*'], [], '502'],
  ])('decides on a retry of a POST %s without a session', async (_, replayable, lines, last) => {
    const port = await startDying(replayable);
    const responses = await untilDeath(port, post('/cart/7', 'x', lines));
    expect(responses.at(-1)).toBe(last);
    const again = cluster.worker(n2).received.filter(({ headers }) => headers['limpet-attempt'] === '2');
    expect(again.map(({ headers }) => headers['limpet-prior'])).toEqual(last === 'n2' ? ['nothing'] : []);
  });
});

import { connect } from 'node:net';
import { type Death, type NodeId, nodeIdAt, servedMin } from '@limpet/core';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { get, raw, startNamed, TestCluster, until, type WorkerHandler } from '../../testing/harness.ts';

const n1 = nodeIdAt(1);
const n2 = nodeIdAt(2);
let cluster: TestCluster;
afterEach(() => cluster.close());

const killed = (node: NodeId): Death => ({ node, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null });
const own = (node: NodeId, running: Death['running'] = null): Death => ({
  node,
  incarnation: 1,
  cause: 'self',
  how: 'exit 1',
  running,
});

/** As the supervisor: at the first report of a broken connection, the next view is without the member. */
function publishOnReset(death: (node: NodeId) => Death): void {
  const done = new Set<NodeId>();
  cluster.onTold = (message) => {
    if (message.kind !== 'reset' || done.has(message.node)) return;
    done.add(message.node);
    cluster.publishWithout([message.node], [death(message.node)]);
  };
}

/** Dies at the first request it gets; every other worker answers with its name. */
function dieAt(
  node: NodeId,
  ...how: ((...parts: Parameters<WorkerHandler>) => void)[]
): (name: NodeId) => WorkerHandler {
  return (name) => (request, response) => {
    request.resume();
    if (name !== node) {
      response.end(name);
      return;
    }
    for (const step of how) step(request, response);
    cluster.worker(node).die();
  };
}

async function startWith(handlerOf: (name: NodeId) => WorkerHandler, nodes = 2, deadlineMs = 10_000): Promise<number> {
  cluster = new TestCluster({ nodes, welcome: { deadlineMs } });
  return startNamed(cluster, handlerOf);
}

describe('death of a worker', () => {
  test('sends an idempotent request to the new primary as attempt 2', async () => {
    const port = await startWith(dieAt(n1));
    publishOnReset(killed);
    const id = cluster.sessionAt(n1);
    const response = await raw(port, get('/', [`Cookie: JSESSIONID=${id}`]));
    expect(response.body).toBe(n2);
    const headers = cluster.worker(n2).received[0]?.headers;
    expect(headers?.['limpet-attempt']).toBe('2');
    expect(headers?.['limpet-prior']).toBe('nothing');
    expect(headers?.['limpet-request']).toBe(cluster.worker(n1).received[0]?.headers['limpet-request']);
  });

  test('sends a POST with a session to the new primary, which checks its log', async () => {
    const port = await startWith((name) => (request, response) => {
      request.resume();
      if (name === n1) cluster.worker(n1).die();
      else {
        response.setHeader('limpet-verdict', 'unknown');
        response.statusCode = 502;
        response.end();
      }
    });
    publishOnReset(killed);
    const lines = [`Cookie: JSESSIONID=${cluster.sessionAt(n1)}`, 'Content-Length: 3', 'Accept: text/html'];
    const response = await raw(port, `${get('/', lines, 'POST')}abc`);
    expect(response.status).toBe(502);
    expect(response.head).toMatch(/limpet-outcome: unknown/i);
    expect(response.head).not.toMatch(/retry-after|limpet-verdict/i);
    expect(response.body).toContain('check before you repeat');
    expect(cluster.worker(n2).received[0]?.headers['limpet-attempt']).toBe('2');
  });

  test('responds to a POST without a session with 502 unknown, and never runs it twice', async () => {
    const port = await startWith(() => (request) => {
      request.resume();
      for (const worker of cluster.workers.values()) if (worker.received.length > 0) worker.die();
    });
    publishOnReset(killed);
    const response = await raw(port, `${get('/', ['Content-Length: 3'], 'POST')}abc`);
    expect(response.status).toBe(502);
    expect(response.head).toMatch(/limpet-outcome: unknown/i);
    expect(response.head).not.toMatch(/retry-after/i);
    expect(JSON.parse(response.body)).toMatchObject({ status: 502, code: 'LIMPET_UNKNOWN', outcome: 'unknown' });
    expect(cluster.worker(n1).received.length + cluster.worker(n2).received.length).toBe(1);
  });

  test('retries when a small response of known length is cut, so the client gets one whole response', async () => {
    const port = await startWith(
      dieAt(n1, (_, response) => {
        response.setHeader('Content-Length', '1000');
        response.write('half of it');
      }),
    );
    // The bytes must have left before the worker ends.
    publishOnReset(killed);
    const response = await raw(port, get('/', [`Cookie: JSESSIONID=${cluster.sessionAt(n1)}`]));
    expect(response.status).toBe(200);
    expect(response.body).toBe(n2);
  });

  test('shows the client that a large response was cut', async () => {
    const port = await startWith(dieAt(n2), 1);
    cluster.worker(n1).server.removeAllListeners('request');
    cluster.worker(n1).server.on('request', (request, response) => {
      response.setHeader('limpet-request', request.headers['limpet-request'] ?? '');
      response.setHeader('Content-Length', '1000000');
      response.write(Buffer.alloc(100_000), () => cluster.worker(n1).die());
    });
    const response = await raw(port, get('/')).catch((error: NodeJS.ErrnoException) => error);
    if (response instanceof Error) expect(response).toMatchObject({ code: 'ECONNRESET' });
    else expect(response.body.length).toBeLessThan(1_000_000);
  });

  test('retries a GET once and reports a POST as unknown when only the connection breaks', async () => {
    let times = 0;
    const port = await startWith(() => (request, response) => {
      times += 1;
      if (times === 1 || request.method === 'POST') request.socket.destroy();
      else response.end('second');
    });
    expect((await raw(port, get('/'))).body).toBe('second');
    expect((await raw(port, get('/', [], 'POST'))).status).toBe(502);
    expect(times).toBe(3);
  });

  test('sends a POST to the next worker if nothing was sent to the dead one', async () => {
    const port = await startWith((name) => (_, response) => response.end(name));
    const id = cluster.sessionAt(n1);
    cluster.worker(n1).die();
    publishOnReset(killed);
    const response = await raw(port, get('/', [`Cookie: JSESSIONID=${id}`], 'POST'));
    expect(response.body).toBe(n2);
    expect(cluster.worker(n2).received[0]?.headers['limpet-attempt']).toBe('1');
  });
});

describe('refused responses and placement', () => {
  test('relays a complete response from a member that has left the view since', async () => {
    const port = await startWith((name) => (_, response) => {
      if (name === n2) return void response.end(name);
      // What a killed worker had written is read although the view without it may come first.
      cluster.publishWithout([n1]);
      response.end('whole');
    });
    const cookie = `Cookie: JSESSIONID=${cluster.sessionAt(n1)}`;
    expect((await raw(port, get('/', [cookie]))).body).toBe('whole');
    expect(cluster.worker(n2).received).toEqual([]);
  });

  test('retries after a 421 in the newer view, and never shows the 421 to the client', async () => {
    const port = await startWith((name) => (_, response) => {
      if (name === n2) return void response.end(name);
      response.setHeader('limpet-view', '1.2');
      response.statusCode = 421;
      response.setHeader('limpet-verdict', 'not-executed');
      response.end();
      cluster.publishWithout([n1]);
    });
    const response = await raw(
      port,
      `${get('/', [`Cookie: JSESSIONID=${cluster.sessionAt(n1)}`, 'Content-Length: 3'], 'POST')}abc`,
    );
    expect(response.body).toBe(n2);
    expect(cluster.worker(n2).received[0]?.headers).toMatchObject({ 'limpet-view': '1.2', 'limpet-attempt': '1' });
  });

  test("forwards the app's own 421, and does not run the request again", async () => {
    const port = await startWith(() => (_, response) => {
      response.statusCode = 421;
      response.end('mine');
    });
    const cookie = `Cookie: JSESSIONID=${cluster.sessionAt(n1)}`;
    const response = await raw(port, `${get('/', [cookie, 'Content-Length: 3'], 'POST')}abc`);
    expect([response.status, response.body, cluster.worker(n1).received.length]).toEqual([421, 'mine', 1]);
  });

  test('responds with 503 and Retry-After after three retries that end in 421', async () => {
    const port = await startWith(() => (_, response) => {
      response.statusCode = 421;
      response.setHeader('limpet-verdict', 'not-executed');
      response.end();
    });
    const response = await raw(port, get('/'));
    expect(response.status).toBe(503);
    expect(response.head).toMatch(/limpet-outcome: not-executed/i);
    expect(response.head).toMatch(/retry-after: 1/i);
    expect(cluster.worker(n1).received.length + cluster.worker(n2).received.length).toBe(4);
  });

  test("renders the status and outcome of a worker's verdict", async () => {
    const rows = [
      ['not-executed', 503, 503],
      ['unknown', 502, 502],
      ['unknown', 504, 504],
      ['executed', 502, 502],
      ['gone', 409, 409],
    ] as const;
    let row: (typeof rows)[number] = rows[0];
    const port = await startWith(() => (_, response) => {
      response.setHeader('limpet-verdict', row[0]);
      response.statusCode = row[1];
      response.end();
    });
    for (row of rows) {
      const response = await raw(port, get('/', ['Accept: text/html']));
      expect(response.status).toBe(row[2]);
      expect(response.head).toMatch(new RegExp(`limpet-outcome: ${row[0]}`, 'i'));
      expect(/retry-after/i.test(response.head)).toBe(row[0] === 'not-executed');
      expect(response.head).not.toMatch(/limpet-(verdict|request|view)/i);
    }
  });

  test("responds with 503, Retry-After and the reason when the app's version cannot read the session", async () => {
    const port = await startWith(() => (_, response) => {
      response.writeHead(503, { 'limpet-verdict': 'schema' }).end();
    });
    const response = await raw(port, get('/'));
    expect([response.status, JSON.parse(response.body).code]).toEqual([503, 'LIMPET_SESSION_SCHEMA']);
    expect(response.head).toMatch(/limpet-outcome: not-executed/i);
    expect(response.head).toMatch(/retry-after: 1/i);
  });

  test('believes a verdict whose connection breaks after the head', async () => {
    const port = await startWith(() => (request, response) => {
      response.writeHead(503, { 'limpet-verdict': 'not-executed', 'content-length': '10' });
      response.flushHeaders();
      request.socket.end();
    });
    const response = await raw(port, get('/'));
    expect(response.status).toBe(503);
    expect(response.head).toMatch(/limpet-outcome: not-executed/i);
  });

  test('responds with 502, and forwards nothing, when a response echoes another request', async () => {
    const port = await startWith(() => (_, response) => {
      response.setHeader('limpet-request', '0'.repeat(32));
      response.end('secret of another');
    });
    const response = await raw(port, get('/'));
    expect(response.status).toBe(502);
    expect(response.text).not.toContain('secret');
  });

  test('responds with 503 and Retry-After at the deadline when no node is ready', async () => {
    const port = await startWith(() => (_, response) => void response.end(), 1, 100);
    cluster.publishWithout([n1]);
    cluster.tell({ kind: 'probe', sequence: 1 });
    await cluster.until('probed');
    const response = await raw(port, get('/'));
    expect(response.status).toBe(503);
    expect(response.head).toMatch(/retry-after: 1/i);
    expect(JSON.parse(response.body)).toMatchObject({ code: 'LIMPET_NO_NODE', outcome: 'not-executed' });
  });

  test('confirms a probe without sending a request to a worker', async () => {
    await startWith(() => (_, response) => void response.end());
    cluster.publishWithout([n1], [killed(n1)]);
    cluster.tell({ kind: 'probe', sequence: 7 });
    await cluster.until('probed');
    expect(cluster.told).toContainEqual({ kind: 'probed', sequence: 7 });
    expect(cluster.worker(n2).received).toEqual([]);
  });
});

describe('clients that leave', () => {
  test('closes the connection to the worker, whatever the method', async () => {
    const closed: string[] = [];
    const port = await startWith(
      () => (request, response) => {
        request.resume();
        response.on('close', () => closed.push(`${request.method} ${response.writableFinished}`));
      },
      1,
    );
    for (const method of ['GET', 'POST']) {
      const client = connect(port, '127.0.0.1');
      client.write(`${method} /slow HTTP/1.1\r\nHost: a\r\n\r\n`);
      await until(() => cluster.worker(n1).received.some((got) => got.method === method));
      client.resetAndDestroy();
      await until(() => closed.some((line) => line.startsWith(method)));
    }
    expect(closed).toEqual(['GET false', 'POST false']);
  });
});

describe('no worker can be reached', () => {
  afterEach(() => vi.restoreAllMocks());

  test('tries three refusing workers, then waits for a newer view and is served in it', async () => {
    // The longest pauses: a worker that is tried again sooner is reported only once.
    vi.spyOn(Math, 'random').mockReturnValue(0.99);
    const port = await startWith(() => () => {}, 3, 60_000);
    for (const worker of cluster.workers.values()) worker.die();
    const asked = raw(port, get('/', [], 'POST'));
    await cluster.until('reset', 3);
    // Statistics come twice a second: long enough for a fourth try.
    const stats = cluster.told.filter(({ kind }) => kind === 'stats').length;
    await cluster.until('stats', stats + 2);
    expect(cluster.told.filter(({ kind }) => kind === 'reset')).toHaveLength(3);
    const n4 = nodeIdAt(4);
    await cluster.addWorker(n4, (_, response) => void response.end('served'));
    const members = { [n4]: { id: n4, incarnation: 1 } };
    cluster.publish({ ...cluster.view, number: cluster.view.number + 1, ring: [n4], members });
    expect((await asked).body).toBe('served');
  });

  test('responds with 503 at the deadline when all workers refuse and no newer view comes', async () => {
    const port = await startWith(() => () => {}, 3, 600);
    for (const worker of cluster.workers.values()) worker.die();
    const response = await raw(port, get('/', [], 'POST'));
    expect(response.status).toBe(503);
    expect(response.head).toMatch(/limpet-outcome: not-executed/i);
    expect(cluster.told.filter(({ kind }) => kind === 'reset').length).toBeLessThanOrEqual(3);
  });
});

describe('query of death', () => {
  test('delays the 502 of a request that ran alone at a crash until the cluster is whole, and then watches its route', async () => {
    const port = await startWith(dieAt(n1), 2);
    publishOnReset((node) => own(node));
    const id = cluster.sessionAt(n1);
    let isAnswered = false;
    const asked = raw(port, get('/crash', [`Cookie: JSESSIONID=${id}`])).finally(() => {
      isAnswered = true;
    });
    await until(() => cluster.view.number === 2);
    await raw(port, get('/other'));
    expect(isAnswered).toBe(false);
    // The route is now suspect, so its next request waits too.
    const next = raw(port, get('/crash?again'));
    await raw(port, get('/other'));
    expect(cluster.worker(n2).received.every((got) => got.url === '/other')).toBe(true);
    cluster.settle();
    expect((await asked).status).toBe(502);
    expect((await next).body).toBe(n2);
    expect(cluster.worker(n2).received.filter((got) => got.url.startsWith('/crash?'))).toHaveLength(1);
  });

  test('clears a suspected route once it has been served again', async () => {
    const port = await startWith(dieAt(n1), 2);
    publishOnReset((node) => own(node));
    const asked = raw(port, get('/', [`Cookie: JSESSIONID=${cluster.sessionAt(n1)}`]));
    await until(() => cluster.view.number === 2);
    cluster.settle();
    expect((await asked).status).toBe(502);
    for (let served = 0; served < servedMin; served += 1) expect((await raw(port, get('/'))).body).toBe(n2);
    // The new view is not settled, so a suspected request would wait.
    cluster.publish(cluster.view);
    expect((await raw(port, get('/'))).body).toBe(n2);
  });

  test('retries one of several suspects once when the cluster is whole, and not after a second death', async () => {
    let isReleased = false;
    const port = await startWith(
      (name) => (request, response) => {
        if (request.url === '/crash') cluster.worker(name).die();
        else if (request.url !== '/slow') response.end(name);
        else if (isReleased) response.end('bystander');
      },
      3,
    );
    publishOnReset((node) => own(node));
    const id = cluster.sessionAt(n1);
    const cookie = [`Cookie: JSESSIONID=${id}`];
    const bystander = raw(port, `${get('/slow', [...cookie, 'Content-Length: 0'], 'GET')}`);
    await until(() => cluster.worker(n1).received.length === 1);
    const asked = raw(port, get('/crash', cookie));
    await until(() => cluster.view.number === 2);
    const crashes = () =>
      [...cluster.workers.values()].flatMap((worker) => worker.received.filter((got) => got.url === '/crash'));
    await raw(port, get('/other', [`Cookie: JSESSIONID=${cluster.sessionAt(n2)}`]));
    expect(crashes()).toHaveLength(1);
    isReleased = true;
    cluster.settle();
    await until(() => cluster.view.number === 3);
    cluster.settle();
    expect((await asked).status).toBe(502);
    expect((await bystander).body).toBe('bystander');
    expect(crashes()).toHaveLength(2);
    const refused = await raw(port, get('/crash', cookie));
    expect(refused.status).toBe(503);
    expect(refused.head).toMatch(/retry-after: [12]\b/i);
  });
});

import { EventEmitter, once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Server } from 'node:net';
import { Readable } from 'node:stream';
import { parseRequestId } from '@limpet/core';
import type { Participant, Verdict, WorkerRequestContext } from '@limpet/session';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { Gate, type GatedRequest } from './gate.ts';

const id = parseRequestId('0123456789abcdef0123456789abcdef');
if (id === null) throw new Error('a request id');

/** A participant that does what the test says at each commit point. */
class Scripted extends EventEmitter implements Participant {
  readonly cookieName = 'sid';
  readonly answers: (Uint8Array | null)[] = [];
  deliveries = 0;
  readonly #reach: (point: number) => Verdict | Promise<Verdict>;

  constructor(reach: (point: number) => Verdict | Promise<Verdict>) {
    super();
    this.#reach = reach;
  }
  reach(response: Uint8Array | null): Verdict | Promise<Verdict> {
    this.answers.push(response);
    this.emit('reached');
    return this.#reach(this.answers.length);
  }
  delivered(): void {
    this.deliveries++;
  }
  end(): void {}
  held(): null {
    return null;
  }
}

type App = (req: IncomingMessage, res: ServerResponse, context: WorkerRequestContext) => void;
let server: Server | null = null;
/** The gate's `missingBytes` at the end of each response. */
const missing: number[] = [];

afterEach(() => {
  server?.close();
  missing.length = 0;
  server = null;
});

/** A server with a gate on every connection, as admission puts it there. */
async function serve(app: App, participant: Participant | null, chunkWaitMs = 5_000): Promise<number> {
  const http = createServer((req, res) => {
    const context: GatedRequest = {
      request: id as NonNullable<typeof id>,
      session: null,
      keyed: null,
      waitLeftMs: chunkWaitMs,
      participant,
      isOver: false,
      response: res,
      chunkWaitMs,
      lines: () => `limpet-request: ${id}\r\nlimpet-view: 1.7\r\n`,
      refuse: (refusal) => gates.get(req.socket)?.refuse(context, refusal),
    };
    gates.get(req.socket)?.begin(context);
    res.once('finish', () => participant?.delivered());
    res.once('close', () => missing.push(gates.get(req.socket)?.missingBytes ?? 0));
    app(req, res, context);
  });
  const gates = new WeakMap<object, Gate>();
  http.prependListener('connection', (socket) => gates.set(socket, new Gate(socket)));
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  server = http;
  return (http.address() as AddressInfo).port;
}

interface Got {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
}

async function get(port: number, method = 'GET'): Promise<Got> {
  const sent = request({ port, host: '127.0.0.1', method, agent: false }).end();
  const [res] = (await once(sent, 'response')) as [IncomingMessage];
  let body = '';
  for await (const piece of res.setEncoding('latin1')) body += piece;
  return { status: res.statusCode ?? 0, headers: res.headers, body };
}

/** All bytes of one connection, until the server or `stop` ends it. */
async function raw(port: number): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n');
  let text = '';
  try {
    for await (const piece of socket.setEncoding('latin1')) text += piece;
  } catch {
    text += '<reset>';
  }
  return text;
}

const safe: Verdict = { kind: 'safe' };
const hold = (verdict: Verdict, ms = 50): Promise<Verdict> =>
  new Promise((resolve) => setTimeout(resolve, ms, verdict));

test.each<[name: string, app: App, bytes: number]>([
  ['in one piece', (_, res) => res.writeHead(200, { 'content-length': 100 }).end('x'.repeat(40)), 60],
  [
    'in several, behind an interim answer',
    (_, res) => {
      res.writeProcessing();
      res.setHeader('Content-Length', '10');
      res.write('\u00e9');
      setImmediate(() => res.end(Buffer.from('12')));
    },
    6,
  ],
])('counts the missing bytes when the app ends its response %s before its Content-Length', async (_, app, bytes) => {
  const port = await serve(app, new Scripted(() => safe));
  const socket = connect(port, '127.0.0.1');
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  await vi.waitUntil(() => missing.length > 0);
  expect(missing).toEqual([bytes]);
  socket.destroy();
});

test('does not blame the app for a whole response whose connection closes while it is held', async () => {
  const app: App = (req, res) => {
    res.setHeader('content-length', 5).end('whole');
    req.socket.destroy();
  };
  await raw(await serve(app, new Scripted(() => safe)));
  await vi.waitUntil(() => missing.length > 0);
  expect(missing).toEqual([0]);
});

describe('the gate with each kind of response', () => {
  const five = 'x'.repeat(5 * 1024 * 1024);
  const kinds: [name: string, app: App, expected: Partial<Got>, method?: string][] = [
    ['end with a string', (_, res) => res.end('hello'), { status: 200, body: 'hello' }],
    ['end with nothing', (_, res) => res.end(), { status: 200, body: '' }],
    ['end with a buffer', (_, res) => res.end(Buffer.from('bytes')), { body: 'bytes' }],
    [
      'writeHead and end',
      (_, res) => res.writeHead(201, { 'content-length': 2 }).end('ok'),
      { status: 201, body: 'ok' },
    ],
    ['write, write, end', writes(['a', 'b', 'c']), { body: 'abc' }],
    [
      'text beyond latin1',
      (_, res) => res.end('\u00e9\u20ac'),
      { body: Buffer.from('\u00e9\u20ac').toString('latin1') },
    ],
    ['flushHeaders, later end', flushed, { body: 'late' }],
    [
      'piped 5 MB',
      (_, res) => void Readable.from([five.slice(0, 3_000_000), five.slice(3_000_000)]).pipe(res),
      { body: five },
    ],
    ['one write of 5 MB', (_, res) => res.end(five), { body: five }],
    ['a loop that waits for drain', drainLoop, { body: 'y'.repeat(64 * 20_000) }],
    ['a session cookie, and a line for shared caches, which is taken out', cached, { body: 'ok' }],
    ['204', (_, res) => res.writeHead(204).end(), { status: 204, body: '' }],
    ['304', (_, res) => res.writeHead(304).end(), { status: 304, body: '' }],
    ['HEAD', (_, res) => res.writeHead(200, { 'content-length': 5 }).end(), { status: 200, body: '' }, 'HEAD'],
    ['early hints before', earlyHints, { status: 200, body: 'hinted' }],
    ['102 before', interim, { status: 200, body: 'after' }],
    ['trailers', trailers, { status: 200, body: 'trailed' }],
    ['write after a while', writes(['1', '2'], 30), { body: '12' }],
    ['500 by hand', (_, res) => res.writeHead(500).end('broken'), { status: 500, body: 'broken' }],
    ['cork and uncork', corked, { body: 'kl' }],
  ];
  test.each(kinds)('holds and delivers it whole: %s', async (_name, app, expected, method) => {
    let safeAt = 0;
    const participant = new Scripted(() =>
      hold(safe).then((verdict) => {
        safeAt ||= performance.now();
        return verdict;
      }),
    );
    const got = await get(await serve(app, participant), method);
    expect(got).toMatchObject(expected);
    expect(got.headers).toMatchObject({ 'limpet-request': id, 'limpet-view': '1.7' });
    expect(safeAt).toBeGreaterThan(0);
    // The client may have the last byte before this process learns that the kernel has taken it.
    await vi.waitFor(() => expect(participant.deliveries).toBe(1));
    expect(missing).toEqual([0]);
  });

  function writes(chunks: readonly string[], pauseMs = 0): App {
    return async (_, res) => {
      for (const piece of chunks) {
        if (piece === chunks.at(-1)) {
          res.end(piece);
          return;
        }
        res.write(piece);
        if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
      }
    };
  }
  function cached(_: IncomingMessage, res: ServerResponse): void {
    res.setHeader('Set-Cookie', 'sid=1').setHeader('CDN-Cache-Control', 'max-age=31536000').end('ok');
  }
  function flushed(_: IncomingMessage, res: ServerResponse): void {
    res.flushHeaders();
    setImmediate(() => res.end('late'));
  }
  function corked(_: IncomingMessage, res: ServerResponse): void {
    res.cork();
    res.write('k');
    res.uncork();
    res.end('l');
  }
  async function drainLoop(_: IncomingMessage, res: ServerResponse): Promise<void> {
    for (let at = 0; at < 20; at++) if (!res.write('y'.repeat(64_000))) await once(res, 'drain');
    res.end();
  }
  function earlyHints(_: IncomingMessage, res: ServerResponse): void {
    res.writeEarlyHints({ link: '</a.css>; rel=preload' });
    res.end('hinted');
  }
  function interim(_: IncomingMessage, res: ServerResponse): void {
    res.writeProcessing();
    res.end('after');
  }
  function trailers(_: IncomingMessage, res: ServerResponse): void {
    res.writeHead(200, { trailer: 'x-sum' });
    res.write('trailed');
    res.addTrailers({ 'x-sum': '1' });
    res.end();
  }
});

test.each([
  ['with a session', true],
  ['without one', false],
])('drops an unrequested 100 (%s), which the balancer would refuse, and passes a 102', async (_, has) => {
  const app: App = (_req, res) => {
    res.writeContinue();
    res.writeProcessing();
    res.end('after');
  };
  const text = await raw(await serve(app, has ? new Scripted(() => safe) : null));
  expect(text).toMatch(/^HTTP\/1\.1 102 Processing\r\n\r\nHTTP\/1\.1 200 OK\r\nlimpet-request: /);
  expect(text).toMatch(/\r\n\r\nafter$/);
});

describe('the response that the gate passes to a commit', () => {
  test('is whole and without the injected lines when it is complete at the commit point', async () => {
    const participant = new Scripted(() => safe);
    await get(await serve((_, res) => res.end('whole'), participant));
    const text = Buffer.from(participant.answers[0] ?? []).toString();
    expect(text).toMatch(/^HTTP\/1\.1 200 OK\r\n/);
    expect(text).toMatch(/\r\n\r\nwhole$/);
    expect(text).not.toContain('limpet-');
    expect(participant.answers).toHaveLength(1);
  });

  test('is null above 64 KiB', async () => {
    const participant = new Scripted(() => safe);
    await get(await serve((_, res) => res.end('z'.repeat(65 * 1024)), participant));
    expect(participant.answers.every((response) => response === null)).toBe(true);
  });

  test('is null at every commit point when the head was flushed first', async () => {
    const participant = new Scripted(() => safe);
    const app: App = (_, res) => {
      res.flushHeaders();
      res.end('x');
    };
    expect((await get(await serve(app, participant))).body).toBe('x');
    expect(participant.answers.every((response) => response === null)).toBe(true);
  });
});

describe('the gate with a verdict', () => {
  const verdicts: readonly (readonly [Verdict, number, string])[] = [
    [{ kind: 'gone' }, 409, 'gone'],
    [{ kind: 'unwritable' }, 503, 'unwritable'],
    [{ kind: 'unloaded', why: 'deadline' }, 503, 'not-executed'],
    [{ kind: 'unloaded', why: 'moved' }, 421, 'not-executed'],
    [{ kind: 'unloaded', why: 'schema' }, 503, 'schema'],
    [{ kind: 'unknown', why: 'deadline' }, 504, 'unknown'],
    [{ kind: 'unknown', why: 'handed-over' }, 502, 'unknown'],
    [{ kind: 'duplicate', answer: null }, 502, 'executed'],
  ];
  test.each(verdicts)('sends nothing of the held response after %o', async (verdict, status, outcome) => {
    const app: App = (_, res) => void Readable.from(['secret'.repeat(100_000)]).pipe(res);
    const text = await raw(await serve(app, new Scripted(() => hold(verdict, 5))));
    expect(text).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
    expect(text).toContain(`limpet-verdict: ${outcome}\r\n`);
    expect(text).toContain(`limpet-request: ${id}\r\n`);
    expect(text).not.toContain('secret');
  });

  test('sends the stored response of a duplicate', async () => {
    const answer = Buffer.from('HTTP/1.1 201 Created\r\ncontent-length: 5\r\n\r\nfirst');
    const text = await raw(
      await serve((_, res) => res.end('second'), new Scripted(() => ({ kind: 'duplicate', answer }))),
    );
    expect(text).toMatch(/^HTTP\/1\.1 201 Created\r\nlimpet-request: .*\r\nlimpet-view: 1\.7\r\n.*\r\n\r\nfirst$/s);
  });

  test('responds with 504 at the deadline, and ignores a late verdict', async () => {
    const text = await raw(await serve((_, res) => res.end('late'), new Scripted(() => hold(safe, 200)), 30));
    expect(text).toMatch(/^HTTP\/1\.1 504 /);
    expect(text).not.toContain('late');
  });

  test('cuts the connection when a refusal comes after the head', async () => {
    const app: App = (_, res) => {
      res.write('part one');
      setTimeout(() => res.end('part two'), 20);
    };
    const participant = new Scripted((point) => (point === 1 ? safe : { kind: 'gone' }));
    const text = await raw(await serve(app, participant));
    expect(text).toContain('part one');
    expect(text).not.toContain('part two');
    expect(text).not.toMatch(/\r\n0\r\n\r\n$/);
  });
});

test('holds only the chunks of a stream that follow a change', async () => {
  let release: (verdict: Verdict) => void = () => {};
  const second = new Promise<Verdict>((resolve) => {
    release = resolve;
  });
  const participant = new Scripted((point) => (point === 1 ? safe : second));
  const app: App = (_, res) => {
    res.write('first');
    setTimeout(() => res.end('second'), 10);
  };
  const port = await serve(app, participant);
  const sent = request({ port, host: '127.0.0.1', agent: false }).end();
  const [res] = (await once(sent, 'response')) as [IncomingMessage];
  const [first] = await once(res.setEncoding('utf8'), 'data');
  expect(first).toBe('first');
  if (participant.answers.length < 2) await once(participant, 'reached');
  let more = '';
  res.on('data', (piece) => {
    more += piece;
  });
  await new Promise(setImmediate);
  expect(more).toBe('');
  release(safe);
  await once(res, 'end');
  expect(more).toBe('second');
});

test('responds with the status of an uncaught session error, and discards the app’s writes', async () => {
  let release = (_: Verdict): void => {};
  const participant = new Scripted(() => new Promise((resolve) => (release = resolve)));
  const port = await serve((_, res, { refuse }) => {
    res.write('held');
    setImmediate(() => {
      refuse?.(Promise.resolve({ kind: 'refused', status: 500 }));
      release(safe);
      setImmediate(() => res.end('late'));
    });
  }, participant);
  expect(await get(port)).toMatchObject({ status: 500, body: '', headers: { 'limpet-request': id } });
});

test('cuts off a response that had begun before an uncaught session error', async () => {
  const port = await serve((_, res, { refuse }) => {
    res.write('out');
    setTimeout(() => refuse?.({ kind: 'gone' }), 20);
  }, null);
  await expect(get(port)).rejects.toThrow('aborted');
});

test('passes a response without a participant in the same tick', async () => {
  const got = await get(await serve((_, res) => res.end('free'), null));
  expect(got).toMatchObject({ status: 200, body: 'free', headers: { 'limpet-request': id } });
});

test('delivers the refusal of an upgrade whose connection is closed in the same tick', async () => {
  const http = createServer();
  const gates = new WeakMap<object, Gate>();
  http.prependListener('connection', (socket) => gates.set(socket, new Gate(socket)));
  http.on('upgrade', (req) => {
    const participant = new Scripted(() => ({ kind: 'safe' }));
    const request = id as NonNullable<typeof id>;
    const context = { request, session: null, keyed: null, waitLeftMs: 1_000, participant, isOver: false };
    gates.get(req.socket)?.begin({ ...context, response: null, lines: () => '', chunkWaitMs: 1_000 });
    req.socket.write('HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n');
    req.socket.destroy();
  });
  http.listen(0, '127.0.0.1');
  await once(http, 'listening');
  server = http;
  const client = connect((http.address() as AddressInfo).port, '127.0.0.1');
  client.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
  let text = '';
  client.on('data', (piece) => {
    text += piece;
  });
  await once(client, 'close');
  expect(text).toMatch(/^HTTP\/1\.1 401 /);
});

test.each<[name: string, reach: () => Verdict | Promise<Verdict>, status: number]>([
  ['is overtaken', () => ({ kind: 'overtaken' }), 409],
  [
    'throws',
    () => {
      throw new Error('the commit has failed');
    },
    502,
  ],
  ['rejects', () => Promise.reject(new Error('the commit has failed')), 502],
])('withholds the response of a request whose commit %s', async (_name, reach, status) => {
  const got = await get(await serve((_, res) => res.end('order 17'), new Scripted(reach)));
  expect(got.status).toBe(status);
  expect(got.body).not.toContain('order 17');
});

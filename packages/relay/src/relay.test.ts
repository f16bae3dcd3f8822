import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, type RequestOptions, request } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer, type Server, type Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Relay } from './relay.ts';

const ok = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok';

async function listen(server: Server, port = 0): Promise<number> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => {})));
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** A relay in front of `command`, which stands for the command's server. A request that it gives back gets 421 or 503. */
async function relayTo(command: Server) {
  const number = await listen(command);
  const reopened = new EventTarget();
  const port = { number, host: '127.0.0.1', untilOpen: async () => void (await once(reopened, 'open')) };
  const giveBack = (req: IncomingMessage, mayRetry: boolean): void =>
    void req.socket.end(`HTTP/1.1 ${mayRetry ? 421 : 503} Back\r\nContent-Length: 0\r\n\r\n`);
  const failRequest = (req: IncomingMessage): void => void req.socket.destroy();
  const worker = { giveBack, isRetry: () => false, failRequest, settings: { deadlineMs: 600_000 } };
  const relay = new Relay(port, worker, () => {});
  onTestFinished(() => relay.close());
  const front = createServer((req, res) => relay.request(req, res));
  front.on('upgrade', (req, socket, head) => relay.upgrade(req, socket as Socket, head));
  const frontPort = await listen(front);
  const agent = new Agent({ keepAlive: true });
  const open = (options: RequestOptions = {}) => request({ host: '127.0.0.1', port: frontPort, agent, ...options });
  const ask = async (options: RequestOptions = {}, body?: string | Buffer) => {
    const [response] = (await once(open(options).end(body), 'response')) as [IncomingMessage];
    return Object.assign(response, { body: await text(response) });
  };
  return { number, frontPort, front, relay, open, ask, reopen: () => reopened.dispatchEvent(new Event('open')) };
}

/** Calls `respond` for each piece that it reads, with the count of that connection's pieces. */
const rawServer = (respond: (socket: Socket, count: number, piece: string) => void): Server =>
  createTcpServer((socket) => {
    let count = 0;
    socket.on('data', (piece) => respond(socket, ++count, piece.toString('latin1')));
  });

/** Writes to `stream` until it takes no more, and resolves with the bytes that it has taken. */
async function fillUp(stream: Writable): Promise<number> {
  const piece = Buffer.alloc(2 ** 20);
  let bytes = 0;
  let isTaken = true;
  for (; isTaken && bytes < unboundedBytes; bytes += piece.length)
    isTaken = stream.write(piece) || (await Promise.race([once(stream, 'drain').then(() => true), sleep(300, false)]));
  return bytes;
}

/** Far more than the kernel's buffers hold. */
const unboundedBytes = 128 * 2 ** 20;

test.each([
  ['GET', '\r\n'],
  ['POST', 'content-length: 0\r\n\r\n'],
  ['POST', 'content-length: 5\r\n\r\norder'],
  ['DELETE', 'transfer-encoding: chunked\r\n\r\n5\r\norder\r\n0\r\n\r\n'],
])('a %s that ends with %j reaches the command as the balancer has written it', async (method, end) => {
  const lines = 'host: Shop.example\r\nconnection: keep-alive\r\nX-b: 1\r\nx-A: \xe4\r\nX-B: 2\r\nX-Empty: \r\n';
  const sent = `${method} /a/../%7e?b HTTP/1.1\r\n${lines}${end}`;
  let got = '';
  const { frontPort } = await relayTo(rawServer((_, __, piece) => (got += piece)));
  connect(frontPort, '127.0.0.1').write(sent, 'latin1');
  await vi.waitUntil(() => got.length >= sent.length, 60_000);
  expect(got).toBe(sent);
});

describe('a command that closes an idle connection just as a request is sent', () => {
  test.each([
    ['in silence', (socket: Socket) => socket.destroy()],
    ['with a 408', (socket: Socket) => socket.end('HTTP/1.1 408 Timeout\r\nContent-Length: 0\r\n\r\n')],
  ])('fails no GET, if it does so %s', async (_, close) => {
    const { ask } = await relayTo(rawServer((socket, count) => (count === 1 ? socket.write(ok) : close(socket))));
    for (let round = 0; round < 3; round++) expect((await ask()).body).toBe('ok');
  });

  test.each([
    ['twice, if the first connection was used', 1, 2],
    ['once, if its connection was new', 0, 1],
  ])('gets a GET that it never responds to %s', async (_, earlier, times) => {
    let count = 0;
    const command = rawServer((socket, _, piece) => {
      if (!piece.startsWith('GET /fatal')) return socket.write(ok);
      count += 1;
      return socket.destroy();
    });
    const { ask } = await relayTo(command);
    if (earlier > 0) await ask();
    await expect(ask({ path: '/fatal' })).rejects.toThrow('socket hang up');
    expect(count).toBe(times);
  });

  test('fails no POST, and gets none twice', async () => {
    const got: string[] = [];
    const command = rawServer((socket, count, piece) => {
      got.push(piece.slice(0, piece.indexOf(' ')));
      return count === 1 ? socket.write(ok) : socket.destroy();
    });
    const { ask } = await relayTo(command);
    for (const method of ['GET', 'POST', 'POST']) expect((await ask({ method })).body).toBe('ok');
    expect(got).toEqual(['GET', 'POST', 'POST']);
  });
});

describe('a connection to the command', () => {
  const portEcho = () => createServer((req, res) => res.end(String(req.socket.remotePort)));

  test('carries the next GET too', async () => {
    const { ask } = await relayTo(portEcho());
    expect((await ask()).body).toBe((await ask()).body);
  });

  test.each([undefined, 'order'])('is new for a POST with the body %s, and closes after it', async (body) => {
    const command = Object.assign(portEcho(), { keepAliveTimeout: 600_000 });
    const { ask } = await relayTo(command);
    const shared = (await ask()).body;
    const closed = once(command, 'connection').then(([socket]) => once(socket, 'close'));
    const ports = [shared, (await ask({ method: 'POST' }, body)).body, (await ask({ method: 'POST' }, body)).body];
    await closed;
    expect(new Set(ports).size).toBe(3);
  });

  test('does not stay idle for as long as the command allows, because it may hold the thread that a POST needs', async () => {
    const command = Object.assign(portEcho(), { keepAliveTimeout: 600_000 });
    const { ask } = await relayTo(command);
    const [[socket], { statusCode }] = await Promise.all([once(command, 'connection'), ask()]);
    await once(socket, 'close');
    expect(statusCode).toBe(200);
  });

  test("stays one visitor's after a sign-in with NTLM", async () => {
    const { ask } = await relayTo(portEcho());
    const agent = new Agent({ keepAlive: true });
    const signedIn = (await ask({ agent, headers: { authorization: 'NTLM TlRM' } })).body;
    expect((await ask()).body).not.toBe(signedIn);
    expect((await ask({ agent, method: 'POST' })).body).toBe(signedIn);
    expect((await ask({ agent, method: 'POST' }, 'order')).body).toBe(signedIn);
    expect((await ask({ agent })).body).toBe(signedIn);
  });

  test('is not used again after a HEAD, whose body the command may send all the same', async () => {
    const command = rawServer((socket, count) => socket.write(count === 1 ? ok.slice(0, -2) : 'ok'));
    const { ask } = await relayTo(command);
    for (let round = 0; round < 2; round++) expect((await ask({ method: 'HEAD' })).statusCode).toBe(200);
  });
});

describe('a request body', () => {
  const body = Buffer.alloc(3_000_000, 'a');

  test.each([
    ['its length', {}],
    ['chunks', { 'transfer-encoding': 'chunked' }],
  ])('with %s arrives whole at a command that responds first', async (_, headers) => {
    const command = createServer();
    const { ask } = await relayTo(command);
    const asked = ask({ method: 'POST', headers }, body);
    const [req, res] = await once(command, 'request');
    const read = text(req);
    res.end('accepted');
    expect([(await asked).body, (await read).length]).toEqual(['accepted', body.length]);
  });

  test('does not hide the refusal of a command that resets the connection', async () => {
    const command = createTcpServer({ pauseOnConnect: true }, (socket) => {
      socket.once('data', () => socket.write('HTTP/1.1 413 Too Large\r\n\r\nno', () => socket.destroy())).resume();
    });
    const { ask } = await relayTo(command);
    for (let round = 0; round < 5; round++)
      expect(await ask({ method: 'POST' }, body)).toMatchObject({ statusCode: 413, body: 'no' });
  });

  test('does not hide that a reset has cut a response without a length', async () => {
    const command = createTcpServer((socket) => {
      socket.once('data', () => socket.write('HTTP/1.0 200 OK\r\n\r\nhalf', () => socket.resetAndDestroy()));
    });
    const { ask } = await relayTo(command);
    await expect(ask({ method: 'POST' }, body)).rejects.toThrow();
  });

  test('waits for a command that does not read', async () => {
    const command = createServer();
    const { open } = await relayTo(command);
    const sent = open({ method: 'POST' }).on('error', () => {});
    const [[req], bytes] = await Promise.all([once(command, 'request'), fillUp(sent)]);
    expect(bytes).toBeLessThan(unboundedBytes);
    sent.end();
    expect((await buffer(req)).length).toBe(bytes);
  });

  test('streams while the response does', async () => {
    const { open } = await relayTo(createServer((req, res) => req.pipe(res)));
    const sent = open({ method: 'POST' });
    sent.write('one');
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    expect(String(await once(response, 'data'))).toBe('one');
    sent.end('two');
    expect(await text(response)).toBe('two');
  });

  test('that its client cuts is cut for the command too', async () => {
    const command = createServer();
    const { open } = await relayTo(command);
    const sent = open({ method: 'POST' }).on('error', () => {});
    sent.write('half');
    const [req] = await once(command, 'request');
    sent.destroy();
    await expect(text(req)).rejects.toThrow('aborted');
  });

  test('that its client cuts after the response is cut for the command too', async () => {
    const command = rawServer((socket, count) => count === 1 && socket.write(ok));
    const { open } = await relayTo(command);
    const sent = open({ method: 'POST' }).on('error', () => {});
    sent.write('half');
    const [[socket], [response]] = await Promise.all([once(command, 'connection'), once(sent, 'response')]);
    expect(await text(response)).toBe('ok');
    sent.destroy();
    await once(socket, 'close');
  });

  test.each([0, 5, 70_000, 200_000])(
    'of %i bytes arrives although its client has left right after it',
    async (bytes) => {
      const command = createTcpServer();
      const { frontPort } = await relayTo(command);
      const order = 'a'.repeat(bytes);
      connect(frontPort, '127.0.0.1').end(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes}\r\n\r\n${order}`);
      const [socket] = await once(command, 'connection');
      expect((await text(socket)).split('\r\n\r\n')[1]?.length).toBe(bytes);
    },
  );
});

describe('a response', () => {
  const answering = (response: string) => relayTo(rawServer((socket) => socket.end(response, 'latin1')));

  test("keeps its cookies, its bytes beyond ASCII and its trailers, and loses Limpet's own lines", async () => {
    const name = 'attachment; filename="\xc3\xa4.txt"';
    const lines = `Set-Cookie: a=1\r\nSet-Cookie: b=2\r\nLimpet-Verdict: gone\r\nContent-Disposition: ${name}`;
    const sized = await (await answering(`HTTP/1.1 200 Fine\r\nContent-Length: 2\r\n${lines}\r\n\r\nok`)).ask();
    expect(sized).toMatchObject({ statusMessage: 'Fine', body: 'ok' });
    expect(sized.headers).toMatchObject({ 'set-cookie': ['a=1', 'b=2'], 'content-disposition': name });
    expect(sized.headers).not.toHaveProperty('limpet-verdict');
    const chunks = 'HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nX-Sum: 7\r\n\r\n';
    expect((await (await answering(chunks)).ask()).trailers).toEqual({ 'x-sum': '7' });
  });

  test('may end with its connection, and follow early hints', async () => {
    const { open } = await answering('HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.0 200 OK\n\nall');
    const sent = open().end();
    const [[hints], [response]] = await Promise.all([once(sent, 'information'), once(sent, 'response')]);
    expect([hints.headers.link, await text(response)]).toEqual(['</a.css>', 'all']);
  });

  test('that the command cuts is cut for the client too', async () => {
    const { ask } = await answering('HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n');
    await expect(ask()).rejects.toThrow('aborted');
  });

  test('keeps every byte of its body', async () => {
    const bytes = Buffer.from(Array.from({ length: 256 }, (_, at) => at));
    const { open } = await answering(`HTTP/1.1 200 OK\r\nContent-Length: 256\r\n\r\n${bytes.toString('latin1')}`);
    const [response] = await once(open().end(), 'response');
    expect(await buffer(response)).toEqual(bytes);
  });

  test('keeps the case and the order of its lines', async () => {
    const { ask } = await answering('HTTP/1.1 200 OK\r\nx-B: 1\r\nX-a: 2\r\nX-b: 3\r\ncontent-LENGTH: 0\r\n\r\n');
    expect((await ask()).rawHeaders.slice(0, 8).join()).toBe('x-B,1,X-a,2,X-b,3,content-LENGTH,0');
  });

  test('without a length is cut for the client if a reset ends it', async () => {
    const command = rawServer((socket) => socket.write('HTTP/1.0 200 OK\r\n\r\nhalf', () => socket.resetAndDestroy()));
    await expect((await relayTo(command)).ask()).rejects.toThrow('aborted');
  });

  test.each([
    ['hello\r\n\r\n', 'no status line'],
    ['HTTP/1.1 101 Go\r\n\r\n', 'a 101 that was not requested'],
    ['HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n', 'the size of a chunk'],
  ])('such as %j is refused, and the log says why', async (response, why) => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    onTestFinished(() => write.mockRestore());
    await expect((await answering(response)).ask()).rejects.toThrow();
    expect(write.mock.calls).toEqual([[`limpet: the command's response is not valid HTTP/1.1: ${why}\n`]]);
  });

  test('waits for a client that does not read', async () => {
    const command = createServer();
    const { open } = await relayTo(command);
    const sent = open().end();
    const [, res] = await once(command, 'request');
    const [[response], bytes] = await Promise.all([once(sent, 'response'), fillUp(res)]);
    expect(bytes).toBeLessThan(unboundedBytes);
    res.end();
    expect((await buffer(response)).length).toBe(bytes);
  });

  test.each(['GET', 'POST'])(
    'to a %s ends at the command when a client leaves that has not read it',
    async (method) => {
      // As a blocking server does, it ignores a half-close and goes on writing.
      const command = createTcpServer({ allowHalfOpen: true });
      const { open } = await relayTo(command);
      const sent = open({ method }).end();
      const socket: Socket = (await once(command, 'connection'))[0];
      await once(socket, 'data');
      socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${unboundedBytes}\r\n\r\n`);
      const [[response]] = await Promise.all([once(sent, 'response'), fillUp(socket)]);
      response.destroy();
      await expect.poll(() => socket.destroyed).toBe(true);
    },
  );

  test('begins with its head, and ends at the command when its client leaves', async () => {
    const command = createServer((_, res) => res.writeHead(200).flushHeaders());
    const { open } = await relayTo(command);
    const sent = open().end();
    const [[, res], [response]] = await Promise.all([once(command, 'request'), once(sent, 'response')]);
    response.destroy();
    await once(res, 'close');
    expect(res.writableEnded).toBe(false);
  });

  test.each([
    ['http://127.0.0.1:PORT/a?b', 'https://shop.example/a?b'],
    ['https://localhost:PORT/a', 'https://shop.example/a'],
    ['http://shop.example:PORT/a/', 'https://shop.example/a/'],
    ['http://other.example:PORT/a', 'http://other.example:PORT/a'],
  ])('that redirects to %s leads to %s', async (location, expected) => {
    const command = createServer((_, res) => res.writeHead(302, { location: withPort(location) }).end());
    const { ask, number } = await relayTo(command);
    const withPort = (url: string): string => url.replace('PORT', String(number));
    const headers = { host: 'shop.example', 'x-forwarded-host': 'shop.example', 'x-forwarded-proto': 'https' };
    expect((await ask({ headers })).headers.location).toBe(withPort(expected));
  });
});

describe('a POST that finds the port closed', () => {
  async function postToClosed() {
    const command = createServer(async (req, res) => res.end(await text(req)));
    const site = await relayTo(command);
    await once(command.close(), 'close');
    const asked = site.ask({ method: 'POST' }, 'order');
    await once(site.front, 'request');
    return { ...site, command, asked };
  }

  test('waits until the command listens again', async () => {
    const { command, number, reopen, asked } = await postToClosed();
    await once(command.listen(number, '127.0.0.1'), 'listening');
    const timer = setInterval(reopen, 5);
    expect((await asked.finally(() => clearInterval(timer))).body).toBe('order');
  });

  test('goes back to the balancer when the command has died', async () => {
    const { relay, asked } = await postToClosed();
    relay.close();
    expect((await asked).statusCode).toBe(421);
  });
});

test('passes the bytes of an upgraded connection both ways, until the command closes it', async () => {
  const command = rawServer((socket, count, piece) =>
    count === 1
      ? socket.write('HTTP/1.1 101 Go\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n')
      : socket.end(piece),
  );
  const { open } = await relayTo(command);
  const [, socket] = await once(open({ headers: { connection: 'upgrade', upgrade: 'websocket' } }).end(), 'upgrade');
  socket.write('echo');
  expect(await text(socket)).toBe('echo');
});

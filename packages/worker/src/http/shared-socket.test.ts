import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, type RequestListener, request, type Server } from 'node:http';
import { type AddressInfo, Socket } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { interceptServer, type ServerInterceptor } from './app-server.ts';
import { presentPeer, SharedSocket } from './shared-socket.ts';

interface Site {
  readonly server: Server;
  readonly port: number;
  /** Sends the request of the client at this address, always on the same connection. */
  ask(address: string, path?: string, headers?: Record<string, string>): Promise<string>;
}

async function serve(app: RequestListener): Promise<Site> {
  const server = createServer(app);
  const connections = new Map<Socket, SharedSocket>();
  const interceptor: ServerInterceptor = {
    connection(socket, port) {
      presentPeer(socket, port);
      connections.set(socket, new SharedSocket(socket));
    },
    request(req, res, proceed) {
      const shared = connections.get(req.socket);
      shared?.begin(req, res, `${req.headers.client} 4000 http`);
      res.on('close', () => shared?.end(req));
      if (shared?.announce(req)) proceed();
    },
    upgrade: (_req, _socket, proceed) => proceed(),
  };
  interceptServer(server, interceptor, { port: 80, originOf: () => 'balancer', served: () => {} });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  onTestFinished(() => {
    agent.destroy();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const ask: Site['ask'] = async (client, path = '/', headers = {}) => {
    const sent = request({ host: '127.0.0.1', port, path, agent, headers: { client, ...headers } }).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const body = Buffer.concat(await response.toArray()).toString();
    expect(connections.size).toBe(1);
    return body;
  };
  return { server, port, ask };
}

test('an app that sets `finished` can write its response to the socket, and one that has ended it cannot add to it', async () => {
  const { ask } = await serve(({ socket, url }, res) => {
    if (url === '/ended') res.end('whole');
    else Object.assign(res.writeHead(200, { 'content-length': 3 }), { finished: true }).flushHeaders();
    socket.write('raw');
  });
  expect([await ask('192.0.2.1', '/ended'), await ask('192.0.2.2')]).toEqual(['whole', 'raw']);
});

describe('a socket that the app keeps after its response', () => {
  test("shows its own client's address, properties and bytes, and is closed", async () => {
    const kept: (Socket & { user?: string | undefined })[] = [];
    const { ask } = await serve(({ socket, url }, res) => {
      kept.push(Object.assign(socket, url === '/ann' && { user: 'ann' }));
      res.end();
    });
    await ask('192.0.2.1', '/ann');
    await ask('192.0.2.2', '/bob');
    await ask('192.0.2.3');
    const [ann, bob] = kept;
    expect(ann).toBeInstanceOf(Socket);
    expect([ann?.remoteAddress, ann?.user, ann?.destroyed]).toEqual(['192.0.2.1', 'ann', true]);
    expect([bob?.remoteAddress, bob?.user, bob?.destroyed]).toEqual(['192.0.2.2', undefined, true]);
    expect(ann?.bytesRead).toBeGreaterThan(0);
    expect([bob?.bytesRead, bob?.bytesWritten]).toEqual([ann?.bytesRead, ann?.bytesWritten]);
  });

  test.each<[string, (socket: Socket) => unknown]>([
    ['write to', (socket) => socket.write('late')],
    ['end', (socket) => socket.end('late')],
    ['destroy', (socket) => socket.destroy()],
    ['cork', (socket) => socket.cork()],
    ['time out', (socket) => socket.setTimeout(1)],
  ])("cannot %s another client's response", async (_, act) => {
    const kept: Socket[] = [];
    const { ask } = await serve((_req, res) => {
      res.write('one');
      for (const socket of kept) act(socket);
      kept.push(res.socket as Socket);
      setTimeout(() => res.end('two'), 10);
    });
    await ask('192.0.2.1');
    expect(await ask('192.0.2.2')).toBe('onetwo');
  });

  test("does not hear another client's request", async () => {
    let heard = '';
    const { ask } = await serve(({ socket }, res) => {
      socket.on('data', (chunk) => {
        heard += chunk;
      });
      res.end(String(socket.listenerCount('data')));
    });
    expect([await ask('192.0.2.1'), await ask('192.0.2.2'), heard]).toEqual(['1', '1', '']);
  });
});

describe("the app's listener for connections", () => {
  test('gets the socket of each request before the handler does, and sees it close', async () => {
    const open = new Set<Socket>();
    const { server, ask } = await serve(({ socket }, res) => res.end(`${open.has(socket)} ${socket.remoteAddress}`));
    const closes: Promise<unknown>[] = [];
    server.on('connection', (socket) => {
      open.add(socket);
      closes.push(once(socket, 'close'));
    });
    expect([await ask('192.0.2.1'), await ask('192.0.2.2')]).toEqual(['true 192.0.2.1', 'true 192.0.2.2']);
    expect(await Promise.all(closes)).toEqual([[false], [false]]);
  });

  test('keeps a request from the handler by closing its socket', async () => {
    const served: unknown[] = [];
    const { server, ask } = await serve(({ socket }, res) => res.end(String(served.push(socket.remoteAddress))));
    server.on('connection', (socket) => socket.remoteAddress === '192.0.2.2' && socket.destroy());
    await ask('192.0.2.1');
    await expect(ask('192.0.2.2')).rejects.toThrow('socket hang up');
    expect(served).toEqual(['192.0.2.1']);
  });

  test('gets a connection that NTLM has signed in only once', async () => {
    const announced: Socket[] = [];
    const { server, ask } = await serve(({ socket }, res) => res.end(String(announced.indexOf(socket))));
    server.on('connection', (socket) => announced.push(socket));
    expect([await ask('192.0.2.1', '/', { authorization: 'NTLM TlRM' }), await ask('192.0.2.1')]).toEqual(['0', '0']);
    expect(announced).toHaveLength(1);
  });
});

test('a handler may open a WebSocket on the socket of its request', async () => {
  const sockets = new WebSocketServer({ noServer: true });
  const { port } = await serve((req) =>
    sockets.handleUpgrade(req, req.socket, Buffer.alloc(0), (own) => own.on('message', (text) => own.send(text))),
  );
  const client = new WebSocket(`ws://127.0.0.1:${port}`);
  await once(client, 'open');
  client.send('echo');
  expect(String((await once(client, 'message'))[0])).toBe('echo');
  client.terminate();
});

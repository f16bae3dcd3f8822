import { once } from 'node:events';
import { Agent, type ClientRequest } from 'node:http';
import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { jsonOf, logOf, open, type Sent, send, statusOf } from './exchange.ts';
import { appFile, endHosts, expectDifference, expectSame, type Host, startHosts } from './hosts.ts';

let hosts: readonly Host[];
/** The same app with `server.setTimeout()` and a listener for upgrades. */
let configured: readonly Host[];
beforeAll(async () => {
  hosts = await startHosts(appFile('http.mjs'));
  configured = await startHosts(appFile('http.mjs'), { env: { UPGRADES: '1', SERVER_TIMEOUT: '1500' } });
});
afterAll(endHosts);

interface SeenRequest {
  readonly headers: Record<string, string>;
  readonly headersDistinct: Record<string, string[]>;
  readonly rawHeaders: string[];
  readonly [property: string]: unknown;
}

const added = ['via', 'x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-request-id'];
/** The balancer writes these itself, in its own spelling and order. */
const rewritten = ['host', 'connection', 'content-length', 'transfer-encoding'];

/** What the app sees of a request, without the headers that a proxy adds. */
async function seenBy(host: Host, path: string, sent: Sent): Promise<unknown> {
  const { headers, headersDistinct, rawHeaders, ...rest } = await jsonOf<SeenRequest>(host, path, sent);
  for (const name of [...added, 'connection']) for (const all of [headers, headersDistinct]) delete all[name];
  const isOwn = (name = ''): boolean => ![...added, ...rewritten].includes(name.toLowerCase());
  return { ...rest, headers, headersDistinct, raw: rawHeaders.filter((_, at) => isOwn(rawHeaders[at - (at % 2)])) };
}

const inChunks = (outgoing: ClientRequest): void => {
  outgoing.write('one');
  outgoing.end('two');
};

/** Sends the bytes, ends its half of the connection, and returns the response. */
async function sendRaw({ port }: Host, text: string): Promise<string> {
  let received = '';
  for await (const piece of connect(port, '127.0.0.1').end(text)) received += piece;
  return received;
}

describe('a request', () => {
  const repeated = ['Host', 'a', 'X-Twice', '1', 'x-twice', '2', 'X-Empty', '', 'X-High', '\xe0\xff', 'X_Under', '1'];
  test.each<[string, string, Sent]>([
    ['an odd target', '//a/../b%2f;c?d=%zz&e[]=|', {}],
    ['repeated, empty and high headers', '/request', { headers: repeated }],
    ['credentials and cookies', '/request', { headers: { Authorization: 'Basic dTpw', Cookie: 'a=1; b="2"' } }],
    ['a small body', '/request', { method: 'POST', body: 'text' }],
    ['an empty body', '/request', { method: 'POST' }],
    ['a large body', '/request', { method: 'PUT', body: Buffer.alloc(3_000_000, 'abc') }],
    ['a GET with a body', '/request', { headers: { 'Content-Length': 2 }, body: '{}' }],
    ['a DELETE with a body', '/request', { method: 'DELETE', headers: { 'Content-Length': 2 }, body: '{}' }],
    ['a preflight', '/request', { method: 'OPTIONS', headers: { Origin: 'http://b' } }],
    ['a method of WebDAV', '/request', { method: 'PROPFIND', headers: { 'Content-Length': 4 }, body: '<a/>' }],
    ['an Idempotency-Key', '/request', { method: 'POST', headers: { 'Idempotency-Key': '"k"' }, body: 'text' }],
  ])('reaches the app unchanged with %s', async (_, path, sent) => {
    expect(await expectSame(hosts, (host) => seenBy(host, path, sent))).toMatchObject({ url: path, complete: true });
  });

  test('has the events of Node, in their order', async () => {
    await expectSame(hosts, async (host) => {
      await send(host, '/events?log=events', { method: 'POST', body: 'text' });
      return logOf(host, 'events', 5);
    });
  });

  test('gains the headers of a proxy, and loses those of one connection', async () => {
    const headers = { TE: 'trailers', 'Proxy-Authorization': 'x', 'X-Forwarded-User': 'anna' };
    const names = async (host: Host) => Object.keys((await jsonOf<SeenRequest>(host, '/request', { headers })).headers);
    await expectDifference('request headers', hosts, async (host) => (await names(host)).sort(), {
      node: ['connection', 'host', 'proxy-authorization', 'te', 'x-forwarded-user'],
      limpet: ['connection', 'host', 'x-forwarded-user', ...added].sort(),
    });
  });

  test('arrives as HTTP/1.1, and with a length if its body was buffered', async () => {
    const observe = async (host: Host) => {
      const chunked = await jsonOf<SeenRequest>(host, '/request', { method: 'POST', write: inChunks });
      const old = await sendRaw(host, 'GET /request HTTP/1.0\r\n\r\n');
      return [/"httpVersion":"(.*?)"/.exec(old)?.[1], chunked.headers['content-length'], chunked.digest];
    };
    const digest = expect.stringMatching(/^6 /);
    await expectDifference('framing', hosts, observe, {
      node: ['1.0', undefined, digest],
      limpet: ['1.1', '6', digest],
    });
  });

  test('is asked for its body before the app can refuse it', async () => {
    const sent: Sent = { method: 'POST', headers: { Expect: '100-continue', 'Content-Length': 4 } };
    const write = (outgoing: ClientRequest) => void outgoing.on('continue', () => outgoing.end('text'));
    const served = await expectSame(hosts, (host) => send(host, '/', { ...sent, write }));
    expect(served).toMatchObject({ interim: ['100'], body: 'page' });
    await expectDifference('`checkContinue`', hosts, (host) => statusOf(host, '/no-upload', { ...sent, write }), {
      node: 403,
      limpet: 200,
    });
  });

  test('is refused if it is ambiguous or dangerous', async () => {
    const observe = (host: Host) =>
      Promise.all([
        statusOf(host, '/', { method: 'TRACE' }),
        statusOf(host, 'app.example:443', { method: 'CONNECT' }),
        statusOf(host, '/#fragment'),
        statusOf(host, '/', { method: 'POST', headers: { 'Idempotency-Key': 'two words' } }),
      ]);
    await expectDifference('refused requests', hosts, observe, {
      node: [200, 200, 200, 200],
      limpet: [405, 405, 400, 400],
    });
  });

  test.each([1, 4])('may call the app itself with its own headers, %i deep', async (depth) => {
    expect(await expectSame(hosts, (host) => send(host, `/own-api?depth=${depth}`))).toMatchObject({ body: 'page' });
  });

  test('is refused when it calls the app itself without end', async () => {
    const observe = (host: Host) => statusOf(host, '/own-api?depth=20');
    await expectDifference('refused requests', hosts, observe, { node: 200, limpet: 508 });
  });
});

describe('an offer to upgrade', () => {
  const offer = (protocol: string) => ({ Connection: 'Upgrade', Upgrade: protocol });
  const webSocket = { ...offer('websocket'), 'Sec-WebSocket-Version': 13, 'Sec-WebSocket-Key': `${'A'.repeat(22)}==` };

  test.each(['TLS/1.2', 'h2c', 'TLS/1.2, HTTP/2.0'])(
    'is ignored for %s, and the connection is kept',
    async (protocol) => {
      const seen = await expectSame(hosts, async (host) => {
        const agent = new Agent({ keepAlive: true, maxSockets: 1 });
        const ports = new Set<number>();
        for (let count = 0; count < 15; count++)
          ports.add((await jsonOf<SeenSocket>(host, '/socket', { agent, headers: offer(protocol) })).ports.remotePort);
        const posted = await jsonOf(host, '/request', {
          agent,
          method: 'POST',
          headers: offer(protocol),
          body: 'text',
        });
        agent.destroy();
        return { connections: ports.size, method: posted.method, warns: host.output().includes('Warning') };
      });
      expect(seen).toEqual({ connections: 1, method: 'POST', warns: false });
    },
  );

  test('is served as a page if the app has no WebSockets', async () => {
    expect(await expectSame(hosts, (host) => send(host, '/', { headers: webSocket }))).toMatchObject({ body: 'page' });
  });

  test('reaches the app for a WebSocket, whose response keeps its bytes', async () => {
    expect(await expectSame(configured, (host) => send(host, '/', { headers: webSocket }))).toMatchObject({
      status: 101,
    });
  });

  test('does not reach the app for another protocol', async () => {
    const observe = (host: Host) => statusOf(host, '/', { headers: offer('tcp') });
    await expectDifference('upgrades', configured, observe, { node: 101, limpet: 200 });
  });
});

describe('a response', () => {
  test.each([
    ...[200, 201, 204, 205, 304, 404, 421, 502, 503, 799].map((status) => `/status?is=${status}`),
    ...['small', 'empty', 'large', 'chunked'].map((form) => `/high-bytes?form=${form}`),
    ...['/status?is=200&why=Fine', '/headers', '/download', '/hints', '/encodings', '/pipe', '/timed-out'],
  ])('reaches the client unchanged for %s', async (path) => {
    // The place of this line among the others means nothing.
    const observe = (method: string) => async (host: Host) => {
      const { lines, hasDate, ...rest } = await send(host, path, { method });
      return { ...rest, lines: lines.filter((line) => line !== 'Transfer-Encoding: chunked') };
    };
    for (const method of ['GET', 'POST', 'HEAD'])
      expect(await expectSame(hosts, observe(method))).toMatchObject({ isComplete: true });
  });

  test('is visibly incomplete if the app destroys it midway', async () => {
    const seen = await expectSame(hosts, (host) => send(host, '/destroy-midway'));
    expect(seen).toMatchObject({ body: 'part', isComplete: false });
  });

  test('flows while its request still arrives', async () => {
    const write = (outgoing: ClientRequest): void => {
      outgoing.on('response', (incoming) => incoming.once('data', () => outgoing.end('two'))).write('one');
    };
    const seen = await expectSame(hosts, (host) => send(host, '/duplex', { method: 'POST', write }));
    expect(seen.body).toBe('onetwo');
  });

  test('always has a date, and a reason phrase in ASCII', async () => {
    const observe = async (host: Host) => [
      (await send(host, '/no-date')).hasDate,
      (await send(host, '/status?is=200&why=%C3%A0')).reason,
    ];
    await expectDifference('response head', hosts, observe, {
      node: [false, expect.stringMatching(/[à\xc3]/)],
      limpet: [true, 'OK'],
    });
  });

  test('keeps its trailers, which a request loses', async () => {
    const write = (outgoing: ClientRequest): void => {
      outgoing.addTrailers({ Sum: '1' });
      inChunks(outgoing);
    };
    const observe = async (host: Host) => [
      (await send(host, '/trailers')).trailers,
      (await jsonOf(host, '/request', { method: 'POST', write })).trailers,
    ];
    await expectDifference('trailers', hosts, observe, {
      node: [['Server-Timing: total;dur=1'], { sum: '1' }],
      limpet: [['Server-Timing: total;dur=1'], {}],
    });
  });

  test.each(['destroy', 'resetAndDestroy'])('is a 502 if the app calls socket.%s() instead', async (by) => {
    const observe = async (host: Host) => [
      await statusOf(host, `/destroy?by=${by}&log=post-${by}`, { method: 'POST' }),
      (await logOf(host, `post-${by}`, 1)).length,
      await statusOf(host, `/destroy?by=${by}&log=get-${by}`),
      (await logOf(host, `get-${by}`, 1)).length,
    ];
    await expectDifference('`socket.destroy()`', hosts, observe, { node: [0, 1, 0, 1], limpet: [502, 1, 502, 2] });
  });
});

describe('a client that leaves', () => {
  const cases = ['GET', 'POST', 'PUT'].flatMap((method) =>
    ['head&data', 'head', 'nothing'].map((sends) => [method, sends]),
  );
  test.each(cases)('is noticed by the app during a %s that has sent %s', async (method, sends) => {
    const name = `left-${method}-${sends.length}`;
    const seen = await expectSame(hosts, async (host) => {
      const outgoing = open(host, `/stream?${sends}&log=${name}`, { method, ...(method !== 'GET' && { body: '{}' }) });
      await (sends === 'nothing' ? logOf(host, name, 1) : once(outgoing, 'response'));
      outgoing.destroy();
      return logOf(host, name, 2);
    });
    expect(seen).toEqual(['open', 'aborted']);
  });

  test('is noticed by the app during an upload', async () => {
    const seen = await expectSame(hosts, async (host) => {
      const outgoing = open(host, '/stream?log=upload', { method: 'POST', write: (one) => one.write('part') });
      await logOf(host, 'upload', 1);
      outgoing.destroy();
      return logOf(host, 'upload', 2);
    });
    expect(seen).toEqual(['open', 'aborted']);
  });

  test('right behind its POST still has it run', async () => {
    await expectSame(hosts, async (host) => {
      const socket = connect(host.port, '127.0.0.1');
      socket.write('POST /events?log=beacon HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}', () =>
        socket.destroy(),
      );
      return (await logOf(host, 'beacon', 1))[0];
    });
  });
});

interface SeenSocket {
  readonly ports: Record<'remotePort' | 'localPort' | 'ofSocket' | 'ofServer', number>;
}

describe('the socket', () => {
  /** Gives every connection between balancer and worker a turn. */
  const turns = 12;

  async function repeat<T>(act: () => Promise<T>): Promise<T[]> {
    const results: T[] = [];
    while (results.length < turns) results.push(await act());
    return results;
  }

  test('shows the addresses of the client and the server', async () => {
    const seen = await expectSame(hosts, async (host) => {
      const { ports, ...rest } = await jsonOf<SeenSocket>(host, '/socket');
      return { ...rest, isPublic: [ports.localPort, ports.ofSocket, ports.ofServer].map((port) => port === host.port) };
    });
    expect(seen).toMatchObject({ remoteAddress: '127.0.0.1', isPublic: [true, true, true] });
  });

  test.each(['res', 'req', 'socket', 'socket&callback'])('does not keep a timeout of %s for others', async (on) => {
    const seen = await expectSame(hosts, async (host) => {
      await repeat(() => send(host, `/timeout?on=${on}`));
      return statusOf(host, '/slow?ms=250', { method: 'POST' });
    });
    expect(seen).toBe(200);
  });

  test('shows no other client the properties and listeners of a request, and calls its close listeners', async () => {
    const seen = await expectSame(hosts, async (host) => {
      await repeat(() => send(host, '/mark?log=mark'));
      const marks = await repeat(() => jsonOf(host, '/marks'));
      return { marks: marks.map(String), log: [...(await logOf(host, 'mark', 2 * turns))].sort() };
    });
    expect(new Set(seen.marks)).toEqual(new Set([',,1,0']));
    expect(new Set(seen.log)).toEqual(new Set(['socket close', 'still anna']));
  });

  test('does not keep properties for the next request of the same client', async () => {
    const userAfter = (headers: Record<string, string>) => async (host: Host) => {
      const agent = new Agent({ keepAlive: true, maxSockets: 1 });
      await send(host, '/mark', { agent, headers });
      const [user] = await jsonOf<unknown[]>(host, '/marks', { agent });
      agent.destroy();
      return user;
    };
    await expectDifference('`req.socket`', hosts, userAfter({}), { node: 'anna', limpet: null });
    expect(await expectSame(hosts, userAfter({ Authorization: 'NTLM TlRM' }))).toBe('anna');
  });

  test.each(['/pause', '/unended', '/too-long', 'HEAD /stream?head'])('serves other clients after %s', async (what) => {
    const [path = '', method = 'GET'] = what.split(' ').reverse();
    const seen = await expectSame(hosts, async (host) => {
      await send(host, path, { method });
      return repeat(() => statusOf(host, '/', { method: 'POST' }));
    });
    expect(new Set(seen)).toEqual(new Set([200]));
  });

  test.each(['destroy', 'end', 'setTimeout', 'write'])(
    'lets no finished request %s that of another client',
    async (by) => {
      const seen = await expectSame(hosts, async (host) => {
        await repeat(() => send(host, '/keep'));
        return (await send(host, `/act-late?by=${by}`, { method: 'POST' })).body;
      });
      expect(seen).toBe('unharmed');
    },
  );
});

describe('the server', () => {
  test('applies its timeout to every request, also on a connection that was used before', async () => {
    const seen = await expectSame(configured, async (host) => [
      await statusOf(host, '/'),
      await statusOf(host, '/stream', { method: 'POST' }),
    ]);
    expect(seen).toEqual([200, 503]);
  });

  test('may close and listen again at once', async () => {
    const isSameProcess = async (host: Host) => (await send(host, '/reopen')).body === (await send(host, '/pid')).body;
    expect(await expectSame(configured, isSameProcess)).toBe(true);
  });

  test('leaves the other timeouts to the balancer', async () => {
    await expectDifference('timeouts of the server', hosts, (host) => jsonOf(host, '/server'), {
      node: [expect.any(Number), 300_000, 60_000],
      limpet: [0, 0, 0],
    });
  });
});

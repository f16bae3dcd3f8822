import { connect, type Socket } from 'node:net';
import type { UpstreamState } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster, until } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';
import { isConnectionAuthChallenge } from '../http/response-head.ts';

test.each([
  ['NTLM', 401, 'WWW-Authenticate', 'NTLM', true],
  ['Negotiate among others', 407, 'proxy-authenticate', 'Basic realm="a, b", Negotiate', true],
  ['a challenge with data', 401, 'WWW-Authenticate', 'negotiate YII=', true],
  ['Basic alone', 401, 'WWW-Authenticate', 'Basic realm="ntlm"', false],
  ['another status', 200, 'WWW-Authenticate', 'Negotiate oRQw', false],
] as const)('decides whether a response asks to authenticate the connection: %s', (_, status, name, value, isAsked) => {
  expect(isConnectionAuthChallenge(status, ['Date', 'x', name, value])).toBe(isAsked);
});

test.each([
  ['an app with sessions of Limpet', []],
  ['an app without', [['limpet-sessions', 'none']]],
] as const)(
  'keeps a client without a cookie at the node where it has authenticated its connection, for %s',
  async (_, lines) => {
    const cluster = new TestCluster({ nodes: 4 });
    onTestFinished(() => cluster.close());
    const users = new WeakMap<Socket, string>();
    const port = await cluster.start((request, response) => {
      const word = request.headers.authorization?.split(' ')[1];
      if (word !== undefined && (word === 'hello' || users.has(request.socket))) users.set(request.socket, word);
      for (const [name, value] of lines) response.setHeader(name, value);
      response.end(users.get(request.socket) ?? 'nobody');
    });
    const client = connect(port, '127.0.0.1');
    let text = '';
    client.on('data', (piece) => {
      text += piece;
    });
    const words = ['hello', 'anna', ...Array.from({ length: 10 }, () => null)];
    for (const [at, word] of words.entries()) {
      client.write(`GET / HTTP/1.1\r\nHost: a\r\n${word === null ? '' : `Authorization: NTLM ${word}\r\n`}\r\n`);
      await until(() => text.split('HTTP/1.1 200').length === at + 2 && /(?:hello|anna|nobody)$/.test(text));
    }
    client.destroy();
    expect(text.match(/(?:hello|anna|nobody)(?=HTTP|$)/g)).toEqual(words.map((word) => word ?? 'anna'));
  },
);

test('keeps an authenticated connection for its own client when a proxy sends requests of several', async () => {
  const cluster = new TestCluster({ nodes: 1, welcome: { trustProxy: ['loopback'] } });
  onTestFinished(() => cluster.close());
  const users = new WeakMap<Socket, string>();
  const port = await cluster.start(({ headers, socket }, response) => {
    const word = headers.authorization?.split(' ')[1];
    if (word !== undefined) users.set(socket, word);
    response.end(users.get(socket) ?? 'nobody');
  });
  const proxy = connect(port, '127.0.0.1');
  onTestFinished(() => void proxy.destroy());
  let text = '';
  proxy.on('data', (piece) => {
    text += piece;
  });
  const requests = [
    ['192.0.2.1', 'anna', 'anna'],
    ['192.0.2.2', null, 'nobody'],
    ['192.0.2.1', null, 'anna'],
    ['192.0.2.2', 'ben', 'ben'],
    ['192.0.2.1', null, 'nobody'],
    ['192.0.2.2', null, 'ben'],
  ] as const;
  for (const [address, word, user] of requests) {
    text = '';
    const lines = [`X-Forwarded-For: ${address}`, ...(word === null ? [] : [`Authorization: NTLM ${word}`])];
    proxy.write(['GET / HTTP/1.1', 'Host: a', ...lines, '', ''].join('\r\n'));
    await until(() => /\r\n\r\n./.test(text));
    expect(text.slice(text.indexOf('\r\n\r\n') + 4)).toBe(user);
  }
});

test('moves an authenticating client off an upstream that takes no new users, and keeps it at the next', async () => {
  const rig = new PoolRig();
  onTestFinished(() => rig.close());
  const users = new WeakMap<Socket, string>();
  const programs = await Promise.all(
    ['n1', 'n2', 'n3'].map((name) =>
      rig.run(name, ({ headers, socket }, response) => {
        const word = headers.authorization?.split(' ')[1];
        if (word !== undefined) users.set(socket, word);
        response.end(`${name} ${users.get(socket) ?? 'nobody'}`);
      }),
    ),
  );
  const [port, cluster] = await rig.serve([poolOf(programs)]);
  const client = connect(port, '127.0.0.1');
  onTestFinished(() => void client.destroy());
  let text = '';
  client.on('data', (piece) => {
    text += piece;
  });
  const ask = async (...lines: readonly string[]): Promise<string> => {
    text = '';
    client.write(['GET / HTTP/1.1', 'Host: a', ...lines, '', ''].join('\r\n'));
    await until(() => /\r\n\r\n./.test(text));
    return text.slice(text.indexOf('\r\n\r\n') + 4);
  };
  const asked = async (): Promise<ReadonlySet<string>> => {
    const responses = new Set<string>();
    for (let at = 0; at < 12; at++) responses.add(await ask());
    return responses;
  };
  const former = await ask('Authorization: NTLM anna');
  expect(await asked()).toEqual(new Set([former]));
  const states = programs.map(
    ({ name, port }): UpstreamState => ({
      pool: 'default',
      name,
      mode: former.startsWith(name) ? 'drain' : 'serve',
      health: 'up',
      warmth: 1,
      addresses: [`127.0.0.1:${port}`],
      places: null,
    }),
  );
  cluster.tell({ kind: 'upstreams', states });
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  expect(await ask()).toMatch(/^n\d nobody$/);
  const next = await ask('Authorization: NTLM anna');
  expect(next).not.toBe(former);
  expect(await asked()).toEqual(new Set([next]));
});

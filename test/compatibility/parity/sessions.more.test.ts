import { once } from 'node:events';
import { afterEach, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../../support/client.ts';
import { appFile, endHosts, type Host, startAlone, startLimpet } from './hosts.ts';

afterEach(endHosts);

const startBoth = (name: string) => Promise.all([startAlone(appFile(name)), startLimpet('fast', appFile(name))]);

test('stores a copy of a Fastify session as the memory store does, unless the session has ended', async () => {
  async function payInAllWays({ url }: Host): Promise<Record<string, string>> {
    const plans: Record<string, string> = {};
    for (const shop of ['/earlier/false', '/earlier/true', '/later/false', '/later/true'])
      for (const by of ['spread', 'clone', 'json'])
        for (const path of ['paid', 'paid,free'].map((wanted) => `${shop}/pay?by=${by}&plans=${wanted}`)) {
          const client = new Client(url);
          await client.get(`${shop}/plan`);
          plans[path] = `${(await client.get(path)).status} ${(await client.get(`${shop}/plan`)).body}`;
          client.close();
        }
    return plans;
  }
  const hosts = await startBoth('fastify-copies.mjs');
  const [alone, clustered] = await Promise.all(hosts.map(payInAllWays));
  expect(alone?.['/earlier/false/pay?by=clone&plans=paid']).toBe('200 paid');
  expect(clustered).toEqual(alone);

  const client = new Client(hosts[1].url);
  for (const path of ['plan', 'pay?by=clone&plans=paid&meanwhile=out']) await client.get(`/earlier/false/${path}`);
  expect((await client.get('/earlier/false/plan')).body).toBe('free');
  client.close();
});

test("gives Hono's WebSockets their session, and saves what the handshake changes", async () => {
  for (const { url, cluster } of await startBoth('hono-socket.mjs')) {
    let cookie = '';
    async function chat(path: string): Promise<string> {
      const socket = new WebSocket(url.replace('http', 'ws') + path, { headers: { cookie } });
      socket.on('upgrade', ({ headers }) => {
        cookie ||= headers['set-cookie']?.[0]?.split(';')[0] ?? '';
      });
      const [text] = await once(
        socket.on('open', () => socket.send('hello')),
        'message',
      );
      socket.terminate();
      return String(text);
    }
    expect([await chat('/chat'), await chat('/chat')]).toEqual(['visit 1', 'visit 2']);
    await cluster?.kill('n1');
    expect(await (await fetch(url, { headers: { cookie } })).text()).toBe('visit 3');
    await expect(chat('/closed')).rejects.toThrow('401');
  }
});

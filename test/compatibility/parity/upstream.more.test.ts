import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startClusterForFile } from '../../support/cluster.ts';
import { jsonOf, logOf, open, send, statusOf } from './exchange.ts';
import { appFile, endHosts, expectSame, type Host, startAlone } from './hosts.ts';

/** The app under Node alone, and the same process as an external upstream of Limpet. */
let hosts: readonly Host[];
/** Removes Via. */
let careful: Host;
let fast: Host;
beforeAll(async () => {
  const alone = await startAlone(appFile('http.mjs'));
  const inFront = async (name: 'fast' | 'careful', flags: readonly string[]): Promise<Host> => {
    const cluster = await startClusterForFile({ upstreams: [`n1=${alone.url}`], flags });
    return { ...alone, name, cluster, url: cluster.url, port: Number(new URL(cluster.url).port) };
  };
  [fast, careful] = await Promise.all([
    inFront('fast', []),
    inFront('careful', ['--lane', 'careful', '--request-header', 'Via:']),
  ]);
  hosts = [alone, fast, careful];
});
afterAll(endHosts);

const headerOf = async (host: Host, name: string, headers: Record<string, string> = {}): Promise<string | undefined> =>
  (await jsonOf<{ headers: Record<string, string> }>(host, '/request', { method: 'POST', headers })).headers[name];

describe('an external upstream', () => {
  test('gets no Via of Limpet, which would keep nginx from compressing', async () => {
    expect(await expectSame(hosts, (host) => headerOf(host, 'via'))).toBeUndefined();
  });

  test('gets the Via of other proxies, unless --request-header removes it', async () => {
    const headers = { Via: '1.1 one, 1.0 two' };
    expect([await headerOf(fast, 'via', headers), await headerOf(careful, 'via', headers)]).toEqual([
      headers.Via,
      undefined,
    ]);
  });

  test('may send a request back four times, and the fifth is refused as a loop', async () => {
    for (const host of [fast, careful]) {
      let passes = 'cdn.example; id=1';
      for (let pass = 0; pass < 5; pass++) passes = String(await headerOf(host, 'cdn-loop', { 'CDN-Loop': passes }));
      expect(passes).toMatch(/^cdn\.example; id=1(?:, limpet-[0-9a-f]{8}){5}$/);
      expect(await statusOf(host, '/', { headers: { 'CDN-Loop': passes } })).toBe(508);
    }
  });

  test.each([
    ['two words', 'a b'],
    ['nothing', ''],
    ['300 characters', 'k'.repeat(300)],
  ])('judges an Idempotency-Key of %s itself', async (_, key) => {
    expect(await expectSame(hosts, (host) => headerOf(host, 'idempotency-key', { 'Idempotency-Key': key }))).toBe(key);
  });

  test('gets a live upload while it arrives, also with an Idempotency-Key, and notices that its client leaves', async () => {
    const seen = await expectSame(hosts, async (host) => {
      const headers = { 'Idempotency-Key': 'k' };
      const outgoing = open(host, `/stream?log=${host.name}`, {
        method: 'POST',
        headers,
        write: (one) => one.write('part'),
      });
      await logOf(host, host.name, 1);
      outgoing.destroy();
      return logOf(host, host.name, 2);
    });
    expect(seen).toEqual(['open', 'aborted']);
  });

  test('is asked without an upgrade that the client only offers', async () => {
    const headers = { Connection: 'Upgrade', Upgrade: 'TLS/1.2' };
    expect(await expectSame(hosts, (host) => send(host, '/', { headers }))).toMatchObject({ body: 'page' });
  });

  test.each(['/too-large', '/too-large?close'])('has its refusal of an upload delivered for %s', async (path) => {
    // Not compared: Node's own client loses such a response of Node alone.
    const body = Buffer.alloc(8 * 1024 * 1024);
    const statuses: number[] = [];
    for (let round = 0; round < 10; round++)
      for (const host of [fast, careful]) statuses.push(await statusOf(host, path, { method: 'POST', body }));
    expect(statuses).toEqual(Array(20).fill(413));
  });
});

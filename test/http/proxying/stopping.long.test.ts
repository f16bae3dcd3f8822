import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterEach, describe, expect, test } from 'vitest';
import { stopPauseMs } from '../../../packages/balancer/src/limits/limits.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { request } from '../rig/duties.ts';
import { FrameClient, frame, get, headers, uint32 } from '../rig/http2-frames.ts';
import { startHttp2Rig } from '../rig/http2-rig.ts';
import { responseTo } from '../rig/recording-upstream.ts';
import { type RawClient, Rig, until } from '../rig/rig.ts';
import { valuesOf } from '../rig/strict-reader.ts';
import { handshake, openTunnel, standstill } from '../rig/upgrades.ts';

/** A balancer that is asked to stop, and clients that are slower than their workers: what they were promised they get, within its grace. */

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

const graceMs = 60_000;
const body = 'x'.repeat(60_000);

/** Waits longer than a balancer would stay that has nothing to wait for: it tells of itself twice a second. */
async function stays(): Promise<void> {
  const toldOf = (): number => rig.cluster.told.filter(({ kind }) => kind === 'stats').length;
  const before = toldOf();
  await until(() => toldOf() >= before + 3 || rig.cluster.ended.length > 0);
  expect(rig.cluster.ended).toEqual([]);
}

/** A client that has stopped reading, so that an answer of a worker that is done with it waits in the balancer. */
async function stall(): Promise<RawClient> {
  rig.upstream.script = (got, connection) => connection.send(responseTo(got, body));
  const client = rig.client();
  await until(() => !client.socket.connecting);
  client.socket.pause();
  // One is begun when all of the one before is with the kernel: until that takes no more.
  const seen = { sent: 0, taken: 0 };
  while (seen.taken === seen.sent) {
    seen.sent += 50;
    client.methods.push(...Array.from({ length: 50 }, () => 'GET'));
    client.send(request('/').repeat(50));
    await standstill(rig, {
      get taken() {
        seen.taken = rig.upstream.requests.length;
        return seen.taken;
      },
    });
  }
  return client;
}

describe('a stopping balancer with HTTP/1', () => {
  test('stays until the client has read a response that the worker has finished', async () => {
    rig = await Rig.start();
    const client = await stall();
    const begun = rig.upstream.requests.length;
    rig.cluster.balancer?.stop(graceMs);
    await stays();
    client.socket.resume();
    await client.closed();
    const { finals } = client.responses;
    // The next one was on its way before its client could know: it is served, as the last.
    expect(finals.length).toBe(begun + 1);
    expect(new Set(finals.map((response) => response.body === body))).toEqual(new Set([true]));
    expect(valuesOf(finals.at(-1)?.fields ?? [], 'connection')).toEqual(['close']);
    await until(() => rig.cluster.ended.length === 1);
  });

  test('ends after its grace period if the client never reads its response', async () => {
    rig = await Rig.start();
    await stall();
    rig.cluster.balancer?.stop(1_000);
    await until(() => rig.cluster.ended.length === 1);
  });

  test('stays for a request whose body still arrives, and responds to it', async () => {
    rig = await Rig.start();
    const client = rig.client();
    client.methods.push('POST');
    client.send(request('/late', ['Content-Length: 4'], 'POST', 'ab'));
    await rig.ask(request('/'));
    rig.cluster.balancer?.stop(graceMs);
    await stays();
    client.send('cd');
    await client.closed();
    expect(client.responses.finals.map((response) => [response.status, response.body])).toEqual([[200, 'POST /late']]);
    await until(() => rig.cluster.ended.length === 1);
  });

  test('stays until the client has read the refusal of an upgrade', async () => {
    rig = await Rig.start();
    const large = 'x'.repeat(16 * 1024 * 1024);
    let isSent = false;
    rig.upstream.script = (got, connection) => {
      const refusal = responseTo(got, large, [], '403 Forbidden');
      connection.socket.write(refusal, 'latin1', () => {
        isSent = true;
      });
    };
    const client = rig.client();
    client.methods.push('GET');
    client.send(handshake());
    await until(() => client.text !== '');
    client.socket.pause();
    await rig.ask('GET * HTTP/1.1\r\nHost: a\r\n\r\n');
    rig.cluster.balancer?.stop(graceMs);
    await stays();
    expect(isSent).toBe(false);
    client.socket.resume();
    await client.closed();
    expect(client.responses.finals.map((response) => [response.status, response.body.length])).toEqual([
      [403, large.length],
    ]);
    await until(() => rig.cluster.ended.length === 1);
  });
});

describe('a stopping balancer with TLS', () => {
  test.each(['its handshake', 'its first request'])('stays for a new client that is slow with %s', async (step) => {
    rig = await startHttp2Rig();
    const socket = connect(rig.port, '127.0.0.1');
    const shakeHands = async (): Promise<TLSSocket> => {
      const secure = connectTls({ socket, rejectUnauthorized: false });
      await once(secure, 'secureConnect');
      return secure;
    };
    await once(socket, 'connect');
    const early = step === 'its handshake' ? null : await shakeHands();
    rig.cluster.balancer?.stop(graceMs);
    // Twice what an idle client gets. The balancer runs in this process, so a stall delays its timers too.
    await sleep(1_000);
    const secure = early ?? (await shakeHands());
    secure.write(request('/'));
    expect(await text(secure)).toMatch(/^HTTP\/1.1 200 /);
    await until(() => rig.cluster.ended.length === 1);
  });

  test('stays for the first request of a new client of HTTP/2', async () => {
    rig = await startHttp2Rig();
    const client = await FrameClient.open(rig.port);
    rig.cluster.balancer?.stop(graceMs);
    await sleep(1_000);
    client.send(headers(1, get('/')));
    expect([await client.end(1), await client.closed()]).toEqual(['answered', 'none']);
  });
});

describe('a stopping balancer with tunnels', () => {
  test('does not wait for an open tunnel', async () => {
    rig = await Rig.start();
    await openTunnel(rig);
    // Longer than this test may take.
    rig.cluster.balancer?.stop(24 * 3_600_000);
    await waitUntil(() => rig.cluster.ended.length === 1, { what: 'the end of the balancer' });
    expect(rig.cluster.told.filter(({ kind }) => kind === 'cut')).toEqual([]);
  });
});

describe('a stopping balancer with HTTP/2', () => {
  test.each([300_000, 20_000_000])(
    'does not wait for a client that has left %i bytes of an event stream',
    async (bytes) => {
      rig = await startHttp2Rig();
      const client = await FrameClient.open(rig.port);
      const window = uint32(2 * bytes);
      client.send(frame('settings', 0, Buffer.concat([Buffer.from([0, 4]), window])), frame('windowUpdate', 0, window));
      client.send(headers(1, get('/')));
      await client.end(1);
      client.socket.pause();
      rig.upstream.script = (got, connection) => {
        const head = responseTo(got, '', ['Content-Type: text/event-stream']).replace('Content-Length: 0\r\n', '');
        connection.send(head + 'x'.repeat(bytes));
      };
      client.send(headers(3, get('/events')));
      await until(() => rig.upstream.requests.length === 2);
      await sleep(500);
      // Shorter than the pause that a download gets, so a wait would end in a cut.
      rig.cluster.balancer?.stop(stopPauseMs - 1_000);
      await waitUntil(() => rig.cluster.ended.length === 1, { what: 'the end of the balancer' });
      expect(rig.cluster.told.filter(({ kind }) => kind === 'cut')).toEqual([]);
      client.socket.destroy();
    },
  );

  test('stays until the client has read a response that the worker has finished', async () => {
    rig = await startHttp2Rig();
    rig.upstream.script = (got, connection) => connection.send(responseTo(got, body));
    const client = await FrameClient.open(rig.port);
    const bytesOf = (stream: number): number =>
      client.of('data', stream).reduce((sum, { payload }) => sum + payload.length, 0);
    client.send(headers(1, get('/')), headers(3, get('/')));
    // All that a client takes that never gives room for more.
    await until(() => bytesOf(1) + bytesOf(3) === 65_535);
    rig.cluster.balancer?.stop(graceMs);
    await stays();
    client.send(frame('windowUpdate', 0, uint32(100_000)));
    expect([await client.end(1), await client.end(3)]).toEqual(['answered', 'answered']);
    expect([bytesOf(1), bytesOf(3)]).toEqual([body.length, body.length]);
    await until(() => rig.cluster.ended.length === 1);
    expect(await client.closed()).toBe('none');
  });
});

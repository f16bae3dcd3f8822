import { spawnSync } from 'node:child_process';
import { connect } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { afterEach, expect, test } from 'vitest';
import { request } from '../rig/duties.ts';
import { request as fieldsOf, headers, preface } from '../rig/http2-frames.ts';
import { ask, connectHttp2, startHttp2Rig } from '../rig/http2-rig.ts';
import { Rig, until } from '../rig/rig.ts';

/**
 * Clients that send and reset in one go. What they sent can still be read, but the kernel has forgotten who they were: an app
 * would take a request from nowhere for one of its own machine.
 */

const unseen = request('/admin/delete', ['Content-Length: 1'], 'POST', 'x');

let rig: Rig;
afterEach(async () => {
  expect(rig.failures).toEqual([]);
  await rig.close();
});

/** What has reached the worker when someone who came later has an answer. */
async function expectNothingServed(ask: () => Promise<unknown>): Promise<void> {
  await ask();
  expect(rig.upstream.requests.map(({ target }) => target)).toEqual(['/next']);
}

test('runs no request of a client that has reset its connection before it is accepted', async () => {
  rig = await Rig.start();
  const attack = `const socket = require('node:net').connect(${rig.port}, '127.0.0.1', () =>
    socket.write(${JSON.stringify(unseen)}, () => socket.resetAndDestroy()))`;
  // The balancer is in this process, and does not get to its port meanwhile.
  expect(spawnSync(process.execPath, ['-e', attack]).status).toBe(0);
  await expectNothingServed(() => rig.ask(request('/next')));
});

test.each([
  ['http/1.1', Buffer.from(unseen, 'latin1')],
  ['h2', Buffer.concat([preface, headers(1, fieldsOf('POST', '/admin/delete'))])],
] as const)(
  'runs no request of a client that has reset its connection by the end of the TLS handshake: %s',
  async (protocol, sent) => {
    rig = await startHttp2Rig();
    const raw = connect({ port: rig.port, host: '127.0.0.1' });
    raw.on('error', () => {});
    const held: Buffer[] = [];
    let hasGreeted = false;
    const carrier = new Duplex({
      read() {},
      write(chunk: Buffer, _encoding, done) {
        if (hasGreeted) held.push(chunk);
        else raw.write(chunk);
        hasGreeted = true;
        done();
      },
    });
    raw.on('data', (chunk: Buffer) => carrier.push(chunk));
    const secure = connectTls({ socket: carrier, rejectUnauthorized: false, ALPNProtocols: [protocol] });
    secure.on('error', () => {});
    await new Promise<void>((resolve) => secure.once('secureConnect', () => resolve()));
    await new Promise<void>((resolve) => secure.write(sent, () => resolve()));
    await until(() => held.length > 1);
    raw.write(Buffer.concat(held));
    raw.resetAndDestroy();
    const session = connectHttp2(rig.port);
    await expectNothingServed(() => ask(session, { ':path': '/next' }));
    session.destroy();
  },
);

import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import { type Attacks, leave, moment, randomBytes } from './line.ts';

/** On the connection itself and on TLS, before anything is asked. */

/** Carries TLS over a connection as far as so many bytes of the client, and no byte further. */
function carry(raw: Socket, bytes: number, onCut: () => void): Duplex {
  let left = bytes;
  const carrier = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      if (left > 0 && raw.writable) raw.write(chunk.subarray(0, left));
      if (left > 0 && chunk.length >= left) onCut();
      left -= chunk.length;
      done();
    },
  });
  carrier.on('error', () => {});
  raw.on('data', (chunk: Buffer) => carrier.push(chunk));
  raw.once('close', () => carrier.destroy());
  return carrier;
}

/** Handshakes that are none of ours. */
const strange: readonly ConnectionOptions[] = [
  { minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'ALL:@SECLEVEL=0' },
  { ALPNProtocols: ['spdy/3', 'x'.repeat(255)] },
  { ciphers: 'ECDHE-ECDSA-AES128-GCM-SHA256', maxVersion: 'TLSv1.2' },
  { servername: 'x'.repeat(250) },
  { servername: '__proto__' },
  { servername: '*.example' },
  { session: Buffer.from('no session') },
  { maxVersion: 'TLSv1.2', ALPNProtocols: ['h2'] },
];

export const connectionAttacks: Attacks = {
  'connection: nothing sent': async (line, rng) => {
    if (rng.chance(0.5)) await line.connected();
    await leave(line, rng);
  },
  'connection: random bytes': async (line, rng) => {
    await line.begin(rng);
    line.sendRaw(randomBytes(rng, 4_096));
    await leave(line, rng);
  },
};

export const tlsAttacks: Attacks = {
  'TLS: random bytes in a record': async (line, rng) => {
    await line.begin(rng);
    const bytes = randomBytes(rng, 2_048);
    const head = Buffer.from([rng.pick([20, 21, 22, 23]), 3, rng.int(5), 0, 0]);
    head.writeUInt16BE(rng.chance(0.5) ? bytes.length : rng.int(65_536), 3);
    line.sendRaw(Buffer.concat([head, bytes]));
    await leave(line, rng);
  },
  'TLS: handshake cut anywhere': async (line, rng) => {
    await line.begin(rng);
    // A ClientHello takes 300 to 600 bytes, the client's second flight 80 and more, a request a hundred.
    const isCut = new Promise<void>((resolve) => {
      const socket = carry(line.raw, 1 + rng.int(1_000), resolve);
      void line.shake({ socket, maxVersion: rng.pick(['TLSv1.2', 'TLSv1.3']), ALPNProtocols: ['h2', 'http/1.1'] });
    });
    await Promise.race([isCut, line.closed, line.timeout()]);
    await leave(line, rng);
  },
  'TLS: strange handshake': async (line, rng) => {
    await line.begin(rng);
    const options = rng.pick(strange);
    await line.shake({ socket: line.raw, ...options });
    await leave(line, rng);
  },
  'TLS: handshake, then random bytes past it': async (line, rng) => {
    await line.open(rng, { ALPNProtocols: rng.pick([['h2'], ['http/1.1']]) });
    if (rng.chance(0.5)) line.send('GET /slow?ms=20 HTTP/1.1\r\nHost: a\r\n\r\n');
    await moment(rng);
    line.sendRaw(randomBytes(rng, 1_024));
    await leave(line, rng);
  },
  'TLS: handshake, then random bytes in it': async (line, rng) => {
    await line.open(rng, { ALPNProtocols: rng.pick([['h2'], ['http/1.1']]) });
    line.send(randomBytes(rng, 8_192));
    await leave(line, rng);
  },
  'TLS: renegotiations': async (line, rng) => {
    await line.open(rng, { maxVersion: 'TLSv1.2' });
    const secure = line.socket as TLSSocket;
    for (let count = 1 + rng.int(8); count > 0 && secure.writable; count--) {
      secure.renegotiate({ rejectUnauthorized: false }, () => {});
      await moment(rng);
    }
    await leave(line, rng);
  },
};

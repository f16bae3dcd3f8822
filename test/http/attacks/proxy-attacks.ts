import type { Rng } from '../../sim/machine/rng.ts';
import { type Attacks, leave, moment, randomBytes } from './line.ts';
import { addresses, binaryBegin, binaryHeader, drawProxyHeader, textHeader } from './proxy-header.ts';

/** On the header that a proxy in front sends before all else. */

const request = Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n');

const badTexts = [
  'TCP4 203.0.113.7 10.0.0.1 51000',
  'TCP4 203.0.113.7 10.0.0.1 51000 443 1',
  'TCP4 203.0.113.256 10.0.0.1 51000 443',
  'TCP4 2001:db8::1 10.0.0.1 51000 443',
  'TCP4 203.0.113.7 10.0.0.1 65536 443',
  'TCP4  203.0.113.7 10.0.0.1 1 443',
  'TCP6 203.0.113.7 10.0.0.1 1 443',
  'UDP4 203.0.113.7 10.0.0.1 1 443',
  'TCP4 203.0.113.7\n10.0.0.1 1 443',
  '',
];

function drawBadBinary(rng: Rng): Buffer {
  const any = () => rng.int(256);
  switch (rng.int(5)) {
    case 0:
      return binaryHeader(any(), any(), addresses);
    case 1: // Says less than it brings, or more than comes.
      return binaryHeader(0x21, 0x11, addresses, rng.int(65_536));
    case 2: // Too short for the addresses of its family.
      return binaryHeader(0x21, rng.pick([0x11, 0x21, 0x31]), addresses.subarray(0, rng.int(12)));
    case 3: // Fields whose lengths lead out of the header.
      return binaryHeader(0x21, 0x11, Buffer.concat([addresses, randomBytes(rng, 64)]));
    default:
      return Buffer.concat([binaryBegin, randomBytes(rng, 64)]);
  }
}

export const proxyAttacks: Attacks = {
  'PROXY: none, the request at once': async (line, rng) => {
    await line.connected();
    line.sendRaw(request);
    await leave(line, rng);
  },
  'PROXY: random bytes': async (line, rng) => {
    await line.connected();
    line.sendRaw(randomBytes(rng, 4_096));
    await leave(line, rng);
  },
  'PROXY: version 1, malformed': async (line, rng) => {
    await line.connected();
    line.sendRaw(textHeader(rng.pick(badTexts)));
    line.sendRaw(request);
    await leave(line, rng);
  },
  'PROXY: version 1, too long': async (line, rng) => {
    await line.connected();
    for (let pieces = 1 + rng.int(20); pieces > 0; pieces--) {
      line.sendRaw(Buffer.from(`PROXY TCP4 ${'1'.repeat(rng.int(200))}`));
      await moment(rng);
    }
    await leave(line, rng);
  },
  'PROXY: version 2, malformed': async (line, rng) => {
    await line.connected();
    line.sendRaw(drawBadBinary(rng));
    line.sendRaw(request);
    await leave(line, rng);
  },
  'PROXY: version 2, too long': async (line, rng) => {
    await line.connected();
    const length = rng.pick([4_080, 4_081, 4_096, 65_535]);
    line.sendRaw(binaryHeader(0x21, 0x11, Buffer.concat([addresses, Buffer.alloc(length - addresses.length)])));
    await leave(line, rng);
  },
  'PROXY: cut anywhere': async (line, rng) => {
    await line.connected();
    const whole = drawProxyHeader(rng);
    const at = rng.int(whole.length);
    line.sendRaw(whole.subarray(0, at));
    await moment(rng);
    if (rng.chance(0.3)) line.sendRaw(randomBytes(rng, 64));
    await leave(line, rng);
  },
  'PROXY: valid, then random bytes': async (line, rng) => {
    await line.connected();
    // In one packet with what follows, or each byte alone.
    const whole = Buffer.concat([drawProxyHeader(rng), randomBytes(rng, 512)]);
    const isSlow = rng.chance(0.3);
    for (let at = 0; at < whole.length; at += isSlow ? 16 : whole.length) {
      line.sendRaw(whole.subarray(at, isSlow ? at + 16 : whole.length));
      await new Promise((resolve) => setImmediate(resolve));
    }
    await leave(line, rng);
  },
};

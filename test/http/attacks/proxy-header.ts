import type { Rng } from '../../sim/machine/rng.ts';

/** Headers of the PROXY protocol (haproxy's proxy-protocol.txt), as a proxy in front sends them. */

export const binaryBegin = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');

/** Version 2: `command` holds version and command, `family` family and transport. `length`: what it says of its rest. */
export function binaryHeader(command: number, family: number, rest: Buffer, length = rest.length): Buffer {
  const head = Buffer.alloc(4);
  head.writeUInt8(command, 0);
  head.writeUInt8(family, 1);
  head.writeUInt16BE(length, 2);
  return Buffer.concat([binaryBegin, head, rest]);
}

/** Two IPv4 addresses and two ports. */
export const addresses = Buffer.from('cb007107cb00710803e901bb', 'hex');

export const textHeader = (rest = 'TCP4 203.0.113.7 10.0.0.1 51000 443'): Buffer => Buffer.from(`PROXY ${rest}\r\n`);

/** A valid one. */
export function drawProxyHeader(rng: Rng): Buffer {
  const unknownField = Buffer.from('ea000361626304000178', 'hex');
  return rng.pick([
    textHeader(),
    textHeader('UNKNOWN'),
    textHeader('TCP6 2001:db8::1 2001:db8::2 51000 443'),
    binaryHeader(0x21, 0x11, addresses),
    binaryHeader(0x21, 0x11, Buffer.concat([addresses, unknownField])),
    binaryHeader(0x20, 0, Buffer.alloc(0)),
  ]);
}

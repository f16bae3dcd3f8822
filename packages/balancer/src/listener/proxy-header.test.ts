import { describe, expect, test } from 'vitest';
import { proxyHeaderBytesMax } from '../limits/limits.ts';
import { parseProxyHeader } from './proxy-header.ts';

const signature = '\r\n\r\n\0\r\nQUIT\n';

/** A header of version 2. */
function binary(command: number, transport: number, rest: readonly number[], length = rest.length): Buffer {
  return Buffer.concat([
    Buffer.from(signature, 'latin1'),
    Buffer.from([command, transport, length >> 8, length & 0xff, ...rest]),
  ]);
}

const four = [1, 2, 3, 4, 10, 0, 0, 1, 0x30, 0x39, 0, 80];
const ports = [0x30, 0x39, 0, 80];
const v6 = (...groups: number[]): number[] => groups.flatMap((group) => [group >> 8, group & 0xff]);
const target6 = v6(0x2001, 0xdb8, 0, 0, 0, 0, 0, 2);
const source6 = (...groups: number[]): Buffer => binary(0x21, 0x21, [...v6(...groups), ...target6, ...ports]);
const tlvs = [0x01, 0, 2, 0x68, 0x32, 0xee, 0, 1, 0];
const zeros = (count: number): number[] => Array.from({ length: count }, () => 0);
/** A line of exactly so many bytes, its end included. */
const unknownOf = (bytes: number): string => `PROXY UNKNOWN ${'x'.repeat(bytes - 'PROXY UNKNOWN \r\n'.length)}\r\n`;

describe('PROXY header', () => {
  test.each([
    Buffer.from('PROXY TCP4 1.2.3.4 10.0.0.1 12345 80\r\n'),
    binary(0x21, 0x11, four),
    source6(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1),
  ])("gives the client's port in header %#", (header) =>
    expect(parseProxyHeader(header)).toMatchObject({ port: 12_345 }),
  );

  const good: readonly [what: string, input: string | Buffer, address: string | null][] = [
    ['v1 TCP4', 'PROXY TCP4 1.2.3.4 10.0.0.1 12345 80\r\n', '1.2.3.4'],
    ['v1 TCP4, the longest', 'PROXY TCP4 255.255.255.255 255.255.255.255 65535 65535\r\n', '255.255.255.255'],
    ['v1 TCP4, ports of 0', 'PROXY TCP4 1.2.3.4 10.0.0.1 0 0\r\n', '1.2.3.4'],
    ['v1 TCP6', 'PROXY TCP6 2001:db8::1 2001:db8::2 12345 80\r\n', '2001:db8::1'],
    [
      'v1 TCP6, the longest',
      `PROXY TCP6 ${'ffff:'.repeat(7)}ffff ${'ffff:'.repeat(7)}ffff 65535 65535\r\n`,
      `${'ffff:'.repeat(7)}ffff`,
    ],
    ['v1 TCP6, an IPv4 address in it', 'PROXY TCP6 ::ffff:1.2.3.4 ::1 1 2\r\n', '1.2.3.4'],
    ['v1 UNKNOWN', 'PROXY UNKNOWN\r\n', null],
    ['v1 UNKNOWN, with the rest that is to be ignored', 'PROXY UNKNOWN ffff::1 garbage\r\n', null],
    ['v1 UNKNOWN of 107 bytes', unknownOf(107), null],
    ['v2 PROXY, IPv4', binary(0x21, 0x11, four), '1.2.3.4'],
    ['v2 PROXY, IPv4, TLVs', binary(0x21, 0x11, [...four, ...tlvs]), '1.2.3.4'],
    ['v2 PROXY, IPv6', source6(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1), '2001:db8::1'],
    ['v2 PROXY, IPv6, the longer of two runs', source6(0, 0, 1, 0, 0, 0, 0, 1), '0:0:1::1'],
    ['v2 PROXY, IPv6, one zero', source6(1, 2, 3, 4, 5, 6, 0, 8), '1:2:3:4:5:6:0:8'],
    ['v2 PROXY, IPv6, loopback', source6(0, 0, 0, 0, 0, 0, 0, 1), '::1'],
    ['v2 PROXY, IPv6, none', source6(0, 0, 0, 0, 0, 0, 0, 0), '::'],
    ['v2 PROXY, IPv6, ends with zeros', source6(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0), '2001:db8::'],
    ['v2 PROXY, IPv6, an IPv4 address in it', source6(0, 0, 0, 0, 0, 0xffff, 0x102, 0x304), '1.2.3.4'],
    ['v2 PROXY, a Unix socket', binary(0x21, 0x31, zeros(216)), null],
    ['v2 PROXY, no family', binary(0x21, 0x00, []), null],
    ['v2 PROXY, no family, with bytes', binary(0x21, 0x00, [1, 2, 3]), null],
    ['v2 LOCAL', binary(0x20, 0x00, []), null],
    ['v2 LOCAL, whatever it says of addresses', binary(0x20, 0xff, four), null],
    ['v2 as long as may be', binary(0x21, 0x11, [...four, ...zeros(proxyHeaderBytesMax - 16 - 12)]), '1.2.3.4'],
  ];
  for (const [what, input, address] of good) {
    test(`reads ${what} as ${address ?? 'the peer itself'}, waits for the rest of a part, and leaves what follows`, () => {
      const bytes = typeof input === 'string' ? Buffer.from(input, 'latin1') : input;
      const header = { kind: 'header', bytes: bytes.length, address, ...(address && { port: expect.any(Number) }) };
      expect(parseProxyHeader(bytes)).toEqual(header);
      expect(parseProxyHeader(Buffer.concat([bytes, Buffer.from('GET / HTTP/1.1\r\n')]))).toEqual(header);
      const short = Array.from({ length: bytes.length }, (_, end) => parseProxyHeader(bytes.subarray(0, end)).kind);
      expect(new Set(short)).toEqual(new Set(['more']));
    });
  }

  const bad: readonly [what: string, input: string | Buffer, why: string][] = [
    ['a request', 'GET / HTTP/1.1\r\n', 'no PROXY header'],
    ['a TLS handshake', '\x16\x03\x01', 'no PROXY header'],
    ['one byte', 'X', 'no PROXY header'],
    ['lower case', 'proxy TCP4 1.2.3.4 10.0.0.1 1 2\r\n', 'no PROXY header'],
    ['space in front', ' PROXY TCP4 1.2.3.4 10.0.0.1 1 2\r\n', 'no PROXY header'],
    ['a tab', 'PROXY\tTCP4 1.2.3.4 10.0.0.1 1 2\r\n', 'no PROXY header'],
    ['another family', 'PROXY UDP4 1.2.3.4 10.0.0.1 1 2\r\n', 'neither TCP4, TCP6 nor UNKNOWN'],
    ['a longer word', 'PROXY UNKNOWNS\r\n', 'neither TCP4, TCP6 nor UNKNOWN'],
    ['no family', 'PROXY \r\n', 'neither TCP4, TCP6 nor UNKNOWN'],
    ['the other family', 'PROXY TCP4 ::1 ::1 1 2\r\n', 'no addresses of TCP4'],
    ['the other family', 'PROXY TCP6 1.2.3.4 1.2.3.4 1 2\r\n', 'no addresses of TCP6'],
    ['leading zeros', 'PROXY TCP4 01.2.3.4 10.0.0.1 1 2\r\n', 'no addresses of TCP4'],
    ['three numbers', 'PROXY TCP4 1.2.3 10.0.0.1 1 2\r\n', 'no addresses of TCP4'],
    ['a number too large', 'PROXY TCP4 1.2.3.256 10.0.0.1 1 2\r\n', 'no addresses of TCP4'],
    ['a bad target', 'PROXY TCP4 1.2.3.4 here 1 2\r\n', 'no addresses of TCP4'],
    ['a zone', 'PROXY TCP6 fe80::1%eth0 ::1 1 2\r\n', 'no addresses of TCP6'],
    ['two spaces', 'PROXY TCP4  1.2.3.4 10.0.0.1 1 2\r\n', 'no addresses of TCP4'],
    ['one port', 'PROXY TCP4 1.2.3.4 10.0.0.1 1\r\n', 'not two ports'],
    ['three ports', 'PROXY TCP4 1.2.3.4 10.0.0.1 1 2 3\r\n', 'not two ports'],
    ['space behind', 'PROXY TCP4 1.2.3.4 10.0.0.1 1 2 \r\n', 'not two ports'],
    ['a port too large', 'PROXY TCP4 1.2.3.4 10.0.0.1 65536 2\r\n', 'not two ports'],
    ['a port with a zero in front', 'PROXY TCP4 1.2.3.4 10.0.0.1 01 2\r\n', 'not two ports'],
    ['a bare line feed', 'PROXY TCP4 1.2.3.4 10.0.0.1 1 2\nX: 1\r\n', 'not two ports'],
    ['v1 of 108 bytes', unknownOf(108), 'a line of more than 107 bytes'],
    ['v1 without an end', `PROXY TCP4 ${'1'.repeat(96)}`, 'a line of more than 107 bytes'],
    ['a broken signature', '\r\n\r\n\0\r\nQUIX', 'no PROXY header'],
    ['v2 of version 1', binary(0x11, 0x11, four), 'another version than 2'],
    ['v2 of version 3', binary(0x31, 0x11, four), 'another version than 2'],
    ['v2, another command', binary(0x22, 0x11, four), 'neither PROXY nor LOCAL'],
    ['v2, another family', binary(0x21, 0x41, four), 'a transport that is not a stream'],
    ['v2, a datagram', binary(0x21, 0x12, four), 'a transport that is not a stream'],
    ['v2, another transport', binary(0x21, 0x13, four), 'a transport that is not a stream'],
    ['v2, IPv4 cut short', binary(0x21, 0x11, four.slice(1)), 'too short for its addresses'],
    ['v2, IPv6 cut short', binary(0x21, 0x21, zeros(35)), 'too short for its addresses'],
    ['v2, Unix cut short', binary(0x21, 0x31, zeros(215)), 'too short for its addresses'],
    [
      'v2, one byte too long',
      binary(0x21, 0x11, four, proxyHeaderBytesMax - 15),
      `a header of more than ${proxyHeaderBytesMax} bytes`,
    ],
    ['v2, as long as it can say', binary(0x20, 0x00, [], 65_535), `a header of more than ${proxyHeaderBytesMax} bytes`],
  ];
  for (const [what, input, why] of bad) {
    test(`refuses ${what}, ${JSON.stringify(input.toString('latin1').slice(0, 40))}: ${why}`, () => {
      const bytes = typeof input === 'string' ? Buffer.from(input, 'latin1') : input;
      expect(parseProxyHeader(bytes)).toEqual({ kind: 'bad', why });
      // Further bytes do not change a refusal.
      expect(parseProxyHeader(Buffer.concat([bytes, Buffer.alloc(200, 'x')])).kind).toBe('bad');
    });
  }

  test('refuses at the first byte that fits no header', () => {
    const last = (text: string): string => parseProxyHeader(Buffer.from(text, 'latin1')).kind;
    expect([last('PROX'), last('PROXX')]).toEqual(['more', 'bad']);
    expect([last(signature), last(`${signature}\x21`), last(`${signature}\x22`)]).toEqual(['more', 'more', 'bad']);
    expect([last(`${signature}\x21\x11`), last(`${signature}\x21\x12`)]).toEqual(['more', 'bad']);
  });
});

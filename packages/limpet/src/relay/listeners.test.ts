import { endianness } from 'node:os';
import { expect, test } from 'vitest';
import { parseListeners } from './listeners.ts';

const row = (address: string, state = '0A'): string =>
  `   0: ${address}:1F90 ${'0'.repeat(address.length)}:0000 ${state} 00000000:00000000 00:00000000 00000000  1000        0 4711 1 0 100 0 0 10 0\n`;

/** The kernel prints each word in the machine's byte order. */
const written = (hex: string): string =>
  endianness() === 'LE' ? Buffer.from(hex, 'hex').swap32().toString('hex').toUpperCase() : hex;

test.each([
  ['127.0.0.1', '7f000001', 'loopback', '127.0.0.1'],
  ['127.0.0.2', '7f000002', 'loopback', null],
  ['0.0.0.0', '00000000', 'all', '127.0.0.1'],
  ['192.0.2.7', 'c0000207', 'other', null],
  ['::', '0'.repeat(32), 'all', '::1'],
  ['::1', `${'0'.repeat(31)}1`, 'loopback', '::1'],
  ['::ffff:127.0.0.1, as Java opens it', `${'0'.repeat(20)}ffff7f000001`, 'loopback', '127.0.0.1'],
])('reads a socket that listens at %s', (_, hex, reach, host) => {
  expect(parseListeners(row(written(hex)))).toEqual([{ port: 8080, reach, host, name: 'socket:[4711]' }]);
});

test('leaves out the sockets that do not listen', () => {
  expect(parseListeners(row(written('7f000001'), '07'))).toEqual([]);
});

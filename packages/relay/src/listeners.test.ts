import { endianness } from 'node:os';
import { expect, test } from 'vitest';
import { toListener } from './listeners.ts';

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
  expect(toListener({ address: written(hex), port: 8080, inode: '4711' })).toEqual({
    port: 8080,
    reach,
    host,
    name: 'socket:[4711]',
  });
});

import { BlockList } from 'node:net';
import { describe, expect, test } from 'vitest';
import { createTrustedProxies, parseForwardedAddress, plainAddress } from './addresses.ts';
import { readForwarding } from './forwarded.ts';

describe('trust', () => {
  const rows: readonly [entries: readonly string[], trusted: readonly string[], others: readonly string[]][] = [
    [[], [], ['127.0.0.1', '::1', '']],
    [['10.0.0.1'], ['10.0.0.1'], ['10.0.0.2', '::1']],
    [['10.0.0.0/8'], ['10.0.0.0', '10.255.255.255'], ['9.255.255.255', '11.0.0.0']],
    [['10.0.0.0/31'], ['10.0.0.0', '10.0.0.1'], ['10.0.0.2']],
    [['2001:db8::/32'], ['2001:db8::1', '2001:db8:ffff::'], ['2001:db9::', '32.1.13.184']],
    [['::ffff:10.0.0.0/104'], ['10.1.2.3'], ['11.1.2.3']],
    [['loopback'], ['127.0.0.1', '127.9.9.9', '::1'], ['126.255.255.255', '128.0.0.0', '::2']],
    [['linklocal'], ['169.254.1.1', 'fe80::1'], ['169.253.1.1', 'fec0::1']],
    [['uniquelocal'], ['10.1.1.1', '172.31.0.1', '192.168.1.1', 'fd00::1'], ['172.32.0.1', '192.169.0.1', 'fe00::1']],
    [['0.0.0.0/0'], ['1.2.3.4'], ['2001:db8::1', '', 'unknown']],
    // The options check refuses these; here they trust nobody.
    [['nonsense', '10.0.0.0/33', '10.0.0.0/-1', '10.0.0.0/8/8', 'constructor'], [], ['10.0.0.0', '::1']],
  ];
  for (const [entries, trusted, others] of rows) {
    test(`trusts exactly ${entries.join(', ') || 'nobody'}`, () => {
      const trust = createTrustedProxies(entries);
      expect(trusted.filter((address) => !trust(address))).toEqual([]);
      expect(others.filter(trust)).toEqual([]);
    });
  }

  test('reads the IPv4 address of a dual-stack peer, and drops a zone', () => {
    const shown = ['::ffff:10.1.2.3', '::FFFF:10.1.2.3', 'fe80::1%eth0', '::ffff:a01:203', undefined];
    expect(shown.map(plainAddress)).toEqual(['10.1.2.3', '10.1.2.3', 'fe80::1', '::ffff:a01:203', '']);
    expect(createTrustedProxies(['10.0.0.0/8'])('::ffff:a01:203')).toBe(true);
  });
});

describe('X-Forwarded-For, element by element', () => {
  const rows: readonly [element: string, address: string | null][] = [
    ['1.2.3.4', '1.2.3.4'],
    ['1.2.3.4:5678', '1.2.3.4'],
    ['2001:db8::1', '2001:db8::1'],
    ['[2001:db8::1]', '2001:db8::1'],
    ['[2001:db8::1]:443', '2001:db8::1'],
    ['::ffff:1.2.3.4', '1.2.3.4'],
    ['unknown', null],
    ['_hidden', null],
    ['', null],
    ['1.2.3', null],
    ['1.2.3.4:', null],
    ['1.2.3.4:123456', null],
    ['01.2.3.4', null],
    ['[1.2.3.4]', null],
    ['[::1', null],
    ['fe80::1%eth0', null],
    ['"1.2.3.4"', null],
    ['1.2.3.4 5.6.7.8', null],
    ['1.2.3.4<script>', null],
  ];
  for (const [element, address] of rows) {
    test(`reads ${JSON.stringify(element)} as ${address}`, () => expect(parseForwardedAddress(element)).toBe(address));
  }
});

describe('what the worker gets', () => {
  const nothing = { for: [], proto: [], host: [], realIp: [], others: [] };
  const rows: readonly [what: string, claimed: Partial<typeof nothing | Record<string, string[]>>, lines: string][] = [
    ['nothing claimed', {}, '10.0.0.9 http a.example'],
    ['one address', { for: ['1.2.3.4'] }, '1.2.3.4, 10.0.0.9 http a.example'],
    [
      'several lines, in order',
      { for: ['1.1.1.1, 2.2.2.2', '3.3.3.3'] },
      '1.1.1.1, 2.2.2.2, 3.3.3.3, 10.0.0.9 http a.example',
    ],
    [
      'what a client made up in front of garbage',
      { for: ['6.6.6.6, <x>, 1.2.3.4'] },
      '1.2.3.4, 10.0.0.9 http a.example',
    ],
    ['garbage on a line of its own', { for: ['6.6.6.6, x', '1.2.3.4'] }, '1.2.3.4, 10.0.0.9 http a.example'],
    ['garbage last', { for: ['6.6.6.6, unknown'] }, '10.0.0.9 http a.example'],
    ['empty elements', { for: [', 1.2.3.4,,', ''] }, '1.2.3.4, 10.0.0.9 http a.example'],
    ['https', { proto: ['HTTPS'] }, '10.0.0.9 https a.example'],
    ['the nearest proxy has the last word', { proto: ['https, http'] }, '10.0.0.9 http a.example'],
    ['on the last line', { proto: ['http', 'https'] }, '10.0.0.9 https a.example'],
    ['no scheme', { proto: ['javascript'] }, '10.0.0.9 http a.example'],
    ['a host', { host: ['shop.example:8443'] }, '10.0.0.9 http shop.example:8443'],
    ['several hosts', { host: ['evil.example, shop.example'] }, '10.0.0.9 http shop.example'],
    ['no host', { host: ['a b'] }, '10.0.0.9 http a.example'],
  ];
  const spell = (claimed: (typeof rows)[number][1], isTrusted: boolean): string =>
    readForwarding(
      { address: '10.0.0.9', isSecure: false },
      'a.example',
      { ...nothing, ...claimed },
      { trust: () => isTrusted },
    )
      .lines.filter((_, at) => at % 2 === 1)
      .join(' ');
  for (const [what, claimed, lines] of rows) {
    test(`turns ${what} from a trusted proxy into ${lines}`, () => expect(spell(claimed, true)).toBe(lines));
    test(`ignores ${what} from any other peer`, () => expect(spell(claimed, false)).toBe('10.0.0.9 http a.example'));
  }
});

test.each([
  ['203.0.113.77', 32, 'ipv4'],
  ['::ffff:203.0.113.77', 128, 'ipv6'],
  ['::1', 128, 'ipv6'],
] as const)(
  'trusts the same IPv4 addresses as a BlockList for %s with every prefix length',
  (network, bitsMax, family) => {
    const neighbours = Array.from({ length: 32 }, (_, bit) =>
      [24, 16, 8, 0].map((shift) => ((0xcb00714d ^ (1 << bit)) >>> shift) & 255).join('.'),
    );
    const addresses = ['203.0.113.77', ...neighbours];
    for (let bits = 0; bits <= bitsMax; bits++) {
      const list = new BlockList();
      list.addSubnet(network, bits, family);
      expect(addresses.filter(createTrustedProxies([`${network}/${bits}`])), `/${bits}`).toEqual(
        addresses.filter((address) => list.check(address)),
      );
    }
  },
);

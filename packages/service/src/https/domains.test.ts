import { describe, expect, test } from 'vitest';
import { chooseDomains, chooseStartFlags, domainsOf, namesOf } from './domains.ts';

const choose = (flags: Record<string, string[]>, former: string[] = []) =>
  chooseDomains(new Map(Object.entries(flags)), { domains: former, redirected: [] }).domains;

describe('the names of a service', () => {
  test('grow with each --domain, in the form that a certificate has', () => {
    const typed = ['WWW.Shop.example.', 'shop.example', 'bücher.example, a-1.example'];
    expect(choose({ '--domain': typed }, ['shop.example'])).toEqual([
      'shop.example',
      'www.shop.example',
      'xn--bcher-kva.example',
      'a-1.example',
    ]);
  });

  test('lose only what --drop-domain names', () => {
    expect(choose({ '--drop-domain': ['A.example'] }, ['a.example', 'b.example'])).toEqual(['b.example']);
    expect(() => choose({ '--drop-domain': ['c.example'] }, ['a.example'])).toThrow('which has a.example');
    expect(() => choose({ '--domain': ['a.example'], '--drop-domain': ['a.example'] }, ['a.example'])).toThrow(
      'either',
    );
  });

  test.each([
    ['*.shop.example', 'wildcard'],
    ['https://my.example/cart', 'as in --domain my.example'],
    ['my.example:443', 'as in --domain my.example'],
    ['203.0.113.7', 'is an address'],
    ['[2001:db8::1]', 'is an address'],
    ...['', 'localhost', 'a_b.example', 'a..example', '-a.example', 'a b.example', `${'a'.repeat(64)}.example`].map(
      (text) => [text, 'not a public host name'],
    ),
  ])('do not take "%s"', (text, cause) => {
    expect(() => choose({ '--domain': [text] })).toThrow(cause);
  });
});

describe('the flags of --domain', () => {
  const sources = {
    name: 'shop',
    domains: ['b.example', 'a.example'],
    redirected: [],
    hadDomains: false,
    hasIpv6: true,
    kept: {},
    given: {},
  };
  const namesIn = (flags: Record<string, readonly string[]>) =>
    domainsOf({ name: 'shop', start: { words: [], rest: [], flags } });

  test('replace the earlier port, keep the other flags, and hold the names', () => {
    const flags = chooseStartFlags({ ...sources, kept: { '--port': ['8081'], '--nodes': ['2'] } });
    expect(flags).toMatchObject({ '--host': ['::'], '--port': ['443'], '--nodes': ['2'], '--http2': ['true'] });
    expect(namesIn(flags)).toEqual(sources.domains);
  });

  test("are not mistaken for an owner's own --server-names", () => {
    expect(namesIn({ '--server-names': ['a.example'], '--tls-cert': ['site.pem'] })).toEqual([]);
  });

  test('listen on IPv4 alone where there is no IPv6', () => {
    expect(chooseStartFlags({ ...sources, hasIpv6: false })['--host']).toEqual(['0.0.0.0']);
  });

  test('refuse a flag that contradicts them, but let HTTP/2 stay off', () => {
    expect(() => chooseStartFlags({ ...sources, given: { '--port': ['8443'] } })).toThrow('sets --port itself');
    const kept = chooseStartFlags({ ...sources, given: { '--port': ['443'], '--http2': ['false'] } });
    expect(chooseStartFlags({ ...sources, hadDomains: true, kept })['--http2']).toEqual(['false']);
  });

  test('go with the last name', () => {
    const kept = chooseStartFlags({ ...sources, given: { '--nodes': ['2'], '--tls-ciphers': ['HIGH'] } });
    const flags = chooseStartFlags({ ...sources, domains: [], hadDomains: true, kept, given: { '--port': ['80'] } });
    expect(flags).toEqual({ '--nodes': ['2'], '--port': ['80'] });
  });
});

describe('--redirect-from', () => {
  /** The flags of the unit after these installs. */
  function install(...lines: Record<string, string[]>[]): Record<string, readonly string[]> {
    return lines.reduce<Record<string, readonly string[]>>((kept, line) => {
      const former = namesOf({ name: 'shop', start: { words: [], rest: [], flags: kept } });
      const { '--domain': _added, '--drop-domain': _dropped, ...given } = line;
      const names = chooseDomains(new Map(Object.entries(line)), former);
      return chooseStartFlags({
        name: 'shop',
        ...names,
        hadDomains: former.domains.length > 0,
        hasIpv6: true,
        kept,
        given,
      });
    }, {});
  }
  const first = { '--domain': ['old.example'], '--redirect-from': ['WWW.old.example.'] };
  const rename = { '--domain': ['new.example'], '--redirect-from': ['old.example'] };

  test('keeps the earlier names after a rename, with the new name first', () => {
    expect(install(first, rename, { '--nodes': ['2'] })).toMatchObject({
      '--server-names': ['new.example,old.example,www.old.example'],
      '--redirect-from': ['old.example,www.old.example'],
    });
  });

  test('ends for a name that is dropped, or passed to --domain', () => {
    const flags = install(first, rename, { '--drop-domain': ['www.old.example'], '--domain': ['old.example'] });
    expect(flags['--server-names']).toEqual(['new.example,old.example']);
    expect(flags).not.toHaveProperty('--redirect-from');
    expect(install(first, { '--drop-domain': ['old.example,www.old.example'] })).toEqual({});
  });

  test('is refused without a name to redirect to', () => {
    expect(() => install(first, { '--drop-domain': ['old.example'] })).toThrow('no name would be left');
  });

  test('orders no certificate for a site that has its own', () => {
    const own = { '--server-names': ['a.example'], '--redirect-from': ['www.a.example'] };
    expect(install(own, {})).toEqual(own);
  });
});

import type { Stickiness } from '@limpet/core';
import { type Field, type Fields, type Shape, shape } from '../../parsing/fields.ts';
import { choice, duration, durationOrNever, text, toggle, whole } from '../../parsing/option-readers.ts';

const hour = 3_600_000;
const year = 8760 * hour;
const cookieOf = (byDefault: string | null, means: string, effect: string): Field<string> => ({
  reader: text('<name>', "a name of letters, digits and -_.!#$%&'*+^`|~", /^[!#$%&'*+\-.^_`|~0-9A-Za-z]{1,64}$/),
  byDefault,
  means,
  effect,
});

/** One way for a request to find the upstream with its session. */
export interface StickinessKind {
  readonly means: string;
  readonly shape: Shape<Stickiness>;
}

const kind = <T extends object>(
  means: string,
  fields: Fields<T>,
  plan: (values: T) => Stickiness,
  judge: (values: T) => string | null = () => null,
): StickinessKind => ({ means, shape: shape({ fields, main: null, allowed: 'an object', judge, plan }) });

/** `detect` is what an app's nodes do where nothing is said. */
export const stickinessKinds: Readonly<Record<Exclude<Stickiness['kind'], 'detect'>, StickinessKind>> = {
  route: kind<{ cookie: string; parameter: string; separator: string }>(
    "The upstream's name stands behind the session id, as Tomcat (jvmRoute) and Jetty (workerName) write it: `JSESSIONID=….n1`. Upstreams are named like that.",
    {
      cookie: cookieOf(
        'JSESSIONID',
        'Name of the session cookie.',
        'Another name than the one of the program: nothing is found.',
      ),
      parameter: {
        reader: text('<name>', 'a name of letters, digits and _-, or "" for none', /^[0-9A-Za-z_-]{0,64}$/),
        byDefault: 'jsessionid',
        means: 'Parameter of the path that has the id for clients without cookies: `/cart;jsessionid=….n1`.',
        effect: '"": only the cookie counts.',
      },
      separator: {
        reader: text('<text>', 'one character of .!-_~:', /^[.!\-_~:]$/),
        byDefault: '.',
        means: 'What stands between the id and the name.',
        effect: 'WebLogic for instance has "!".',
      },
    },
    ({ cookie, parameter, separator }) => ({ kind: 'route', cookie, parameter: parameter || null, separator }),
  ),
  learn: kind<{ cookie: string | null; header: string | null; idle: number }>(
    'The session id that an answer gives, in a cookie or a header, is remembered with the upstream it came from. Nothing is changed at the program.',
    {
      cookie: cookieOf(null, 'Name of the cookie with the id.', 'Unset: cookies do not count.'),
      header: cookieOf(
        null,
        'Name of the header with the id, in answers and requests.',
        'Unset: headers do not count.',
      ),
      idle: {
        reader: duration(1000, year),
        byDefault: '1h',
        means: 'An id is forgotten after this long without a request.',
        effect: 'Longer than sessions live: nobody is sent astray. Much longer: more memory.',
      },
    },
    ({ cookie, header, idle }) => ({ kind: 'learn', cookie, header: header?.toLowerCase() ?? null, idleMs: idle }),
    ({ cookie, header }) =>
      cookie === null && header === null
        ? 'learn needs the name of a cookie or a header, as in "learn;cookie=PHPSESSID"'
        : null,
  ),
  insert: kind<{ cookie: string; life: number; sliding: boolean; sameSite: 'strict' | 'lax' | 'none' }>(
    'Limpet adds a signed cookie of its own that tells the upstream, and nothing to anybody else.',
    {
      cookie: cookieOf(
        'limpet-upstream',
        'Name of that cookie; over TLS it gets the prefix __Host-. A pool of `pools` puts its own name behind it.',
        'A new name: everybody is new.',
      ),
      life: {
        reader: durationOrNever(1000, year, 'as long as they run'),
        byDefault: '0',
        means: 'How long browsers keep it; 0: until they are closed.',
        effect: 'Longer: people come back to the same upstream after days.',
      },
      sliding: {
        reader: toggle,
        byDefault: 'false',
        means: 'Its life counts from the last answer, not from the first.',
        effect: 'true: more answers carry the cookie.',
      },
      sameSite: {
        reader: choice('strict', 'lax', 'none'),
        byDefault: 'lax',
        means: 'When browsers send it with requests that other sites began.',
        effect: "none: in other sites' frames, too; over TLS only.",
      },
    },
    ({ cookie, life, sliding, sameSite }) => ({
      kind: 'insert',
      cookie,
      lifeMs: life === 0 ? null : life,
      isSliding: sliding,
      sameSite,
    }),
  ),
  hash: kind<{ of: 'cookie' | 'header' | 'query' | 'path'; name: string }>(
    'The same value goes to the same upstream, by arithmetic: nothing is remembered, and nothing is added to answers.',
    {
      of: {
        reader: choice('cookie', 'header', 'query', 'path'),
        byDefault: null,
        isRequired: true,
        means: 'Where the value is.',
        effect: 'path: for caches, which then keep each page once.',
      },
      name: {
        reader: text('<name>', 'a name of at most 128 characters', /^[!-~]{0,128}$/),
        byDefault: '',
        means: 'Name of the cookie, header or query parameter.',
        effect: 'A request without it goes to any upstream, or by the next way.',
      },
    },
    ({ of, name }) => ({ kind: 'hash', of, name: of === 'header' ? name.toLowerCase() : name }),
    ({ of, name }) =>
      of !== 'path' && name === '' ? `hash needs the name of the ${of}, as in "hash;of=${of};name=user"` : null,
  ),
  ip: kind<{ idle: number; bits4: number; bits6: number }>(
    'Clients of one address go to one upstream. Behind other proxies it needs --trust-proxy.',
    {
      idle: {
        reader: durationOrNever(1000, year),
        byDefault: '3h',
        means: 'An address is forgotten after this long without a request; 0: never, it is arithmetic then.',
        effect: 'Longer: people come back to the same upstream after longer breaks.',
      },
      bits4: {
        reader: whole(8, 32),
        byDefault: '32',
        means: 'So many bits of an IPv4 address count.',
        effect: '24: neighbours go to the same upstream, as with ip_hash of nginx.',
      },
      bits6: {
        reader: whole(16, 128),
        byDefault: '64',
        means: 'So many bits of an IPv6 address count.',
        effect: '64: a home whose devices change their addresses stays where it is.',
      },
    },
    ({ idle, bits4, bits6 }) => ({ kind: 'ip', idleMs: idle === 0 ? null : idle, bits4, bits6 }),
  ),
};

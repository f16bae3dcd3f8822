import type { Stickiness } from '@limpet/core';
import { type FieldTable, type Shape, shape } from '../parsing/fields.ts';
import { choice, duration, durationOrNever, text, toggle, tokenPattern, whole } from '../parsing/option-readers.ts';
import { year } from '../parsing/quantities.ts';
import type { ValuesOf } from '../parsing/reader.ts';

const cookieOf = <Default extends string | null>(byDefault: Default, means: string, effect: string) => ({
  reader: text('<name>', "a name of letters, digits and -_.!#$%&'*+^`|~", tokenPattern),
  byDefault,
  means,
  effect,
});

/** RFC 6265, section 4.1.2.3: labels of a host name. Browsers ignore a leading dot. */
const label = '[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?';
const domainPattern = new RegExp(`^(?=.{1,253}$)\\.?${label}(?:\\.${label})*$`);

/** A method of session affinity. */
export interface StickinessKind {
  readonly means: string;
  readonly shape: Shape<Stickiness>;
}

const kind = <Table extends FieldTable>(
  means: string,
  fields: Table,
  plan: (values: ValuesOf<Table>) => Stickiness,
  judge: (values: ValuesOf<Table>) => string | null = () => null,
): StickinessKind => ({ means, shape: shape({ fields, main: null, allowed: 'an object', judge, plan }) });

/** `detect` is omitted: it is the default for an app's nodes and cannot be configured. */
export const stickinessKinds: Readonly<Record<Exclude<Stickiness['kind'], 'detect'>, StickinessKind>> = {
  route: kind(
    "The session id ends with the upstream's name, as Tomcat (jvmRoute) and Jetty (workerName) write it: `JSESSIONID=….n1`. Give the upstreams the same names.",
    {
      cookie: cookieOf('JSESSIONID', 'Name of the session cookie.', 'It must be the name that the upstream uses.'),
      parameter: {
        reader: text('<name>', 'a name of letters, digits and _-, or "" for none', /^[0-9A-Za-z_-]{0,64}$/),
        byDefault: 'jsessionid',
        means: 'Path parameter that carries the id for clients without cookies: `/cart;jsessionid=….n1`.',
        effect: 'With "", only the cookie is read.',
      },
      separator: {
        reader: text('<text>', 'one character of .!-_~:', /^[.!\-_~:]$/),
        byDefault: '.',
        means: 'Character between the id and the name.',
        effect: 'WebLogic uses "!".',
      },
    },
    ({ cookie, parameter, separator }) => ({ kind: 'route', cookie, parameter: parameter || null, separator }),
  ),
  learn: kind(
    'Limpet remembers which upstream set each session id, in a cookie or a header. The upstream needs no change.',
    {
      cookie: cookieOf(null, 'Name of the cookie with the id.', 'By default no cookie is read.'),
      header: cookieOf(
        null,
        'Name of the header with the id, in responses and requests.',
        'By default no header is read.',
      ),
      idle: {
        reader: duration(1000, year),
        byDefault: '1h',
        means: 'An id is forgotten after this long without a request.',
        effect:
          "Set it above the upstream's session timeout, or users lose their sessions. A longer time uses more memory.",
      },
    },
    ({ cookie, header, idle }) => ({ kind: 'learn', cookie, header: header?.toLowerCase() ?? null, idleMs: idle }),
    ({ cookie, header }) =>
      cookie === null && header === null
        ? 'learn needs the name of a cookie or a header, as in "learn;cookie=PHPSESSID"'
        : null,
  ),
  insert: kind(
    'Limpet adds a signed, opaque cookie that identifies the upstream.',
    {
      cookie: cookieOf(
        'limpet-upstream',
        'Name of that cookie. It gets the prefix __Host- over TLS, and a pool of `pools` appends its own name.',
        'After a change of name, all users count as new.',
      ),
      domain: {
        reader: text('<domain>', 'a domain such as example.org, without a port', domainPattern),
        byDefault: null,
        means: 'Domain attribute of the cookie, for sessions that span subdomains.',
        effect:
          'By default the cookie is for one host. With a domain, its prefix over TLS is `__Secure-` in place of `__Host-`.',
      },
      life: {
        reader: durationOrNever(1000, year, 'a cookie that ends with the browser'),
        byDefault: '0',
        means: 'How long browsers keep the cookie; with 0, until they are closed.',
        effect: 'Users return to the same upstream within this time.',
      },
      sliding: {
        reader: toggle,
        byDefault: 'false',
        means: "Counts the cookie's lifetime from the last response instead of the first.",
        effect: 'More responses then carry the cookie.',
      },
      secure: {
        reader: toggle,
        byDefault: 'true',
        means: 'Over TLS, the cookie has `Secure` and the prefix `__Host-`.',
        effect: 'Turn it off if users go from https to plain http within a session.',
      },
      sameSite: {
        reader: choice('strict', 'lax', 'none'),
        byDefault: 'lax',
        means: 'SameSite attribute of the cookie.',
        effect:
          "With `none`, the cookie is also Partitioned, so that it works in frames of other sites. Unless you choose `strict`, Limpet copies SameSite=None and Partitioned from the upstream's cookies. The cookie gets these two attributes only over TLS, and only while `secure` is on.",
      },
    },
    ({ cookie, domain, life, sliding, secure, sameSite }) => ({
      kind: 'insert',
      cookie,
      lifeMs: life === 0 ? null : life,
      isSliding: sliding,
      sameSite,
      ...(!secure && { isPlain: true }),
      ...(domain !== null && { domain }),
    }),
    ({ secure, sameSite }) =>
      !secure && sameSite === 'none' ? 'browsers accept sameSite=none only with secure' : null,
  ),
  hash: kind(
    'A hash of a value in the request selects the upstream. Limpet stores nothing and adds nothing to responses.',
    {
      of: {
        reader: choice('cookie', 'header', 'query', 'path'),
        byDefault: null,
        isRequired: true,
        means: 'Part of the request that is hashed.',
        effect: 'Use `path` for caches, so that each page is cached once.',
      },
      name: {
        reader: text('<name>', 'a name of at most 128 characters', /^[!-~]{0,128}$/),
        byDefault: '',
        means: 'Name of the cookie, header or query parameter.',
        effect: 'A request without it is routed by the next method, or to any upstream.',
      },
    },
    ({ of, name }) => ({ kind: 'hash', of, name: of === 'header' ? name.toLowerCase() : name }),
    ({ of, name }) =>
      of !== 'path' && name === '' ? `hash needs the name of the ${of}, as in "hash;of=${of};name=user"` : null,
  ),
  ip: kind(
    'Clients with the same address go to the same upstream. Behind other proxies it needs --trust-proxy.',
    {
      idle: {
        reader: durationOrNever(1000, year),
        byDefault: '3h',
        means:
          'An address is forgotten after this long without a request. With 0, addresses are hashed instead of stored.',
        effect: 'Users return to the same upstream within this time.',
      },
      bits4: {
        reader: whole(8, 32),
        byDefault: '32',
        means: 'Prefix length by which IPv4 addresses are grouped.',
        effect: "With 24, a whole network goes to one upstream, as with nginx's ip_hash.",
      },
      bits6: {
        reader: whole(16, 128),
        byDefault: '64',
        means: 'Prefix length by which IPv6 addresses are grouped.',
        effect: 'With 64, a device keeps its upstream when its address changes within its network.',
      },
    },
    ({ idle, bits4, bits6 }) => ({ kind: 'ip', idleMs: idle === 0 ? null : idle, bits4, bits6 }),
  ),
};

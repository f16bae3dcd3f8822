import { ciphers, duration, durationOrNever, onOff, path, size, text, toggle } from '../parsing/option-readers.ts';
import { hour, year } from '../parsing/quantities.ts';
import type { ValuesOf } from '../parsing/reader.ts';
import { allTaking } from '../parsing/reader.ts';
import { headers, hostHeader } from './header-options.ts';
import { healthCheck } from './health-check-options.ts';
import { stickiness } from './stickiness-options.ts';
import { upstreams } from './upstream-options.ts';
import { versions } from './version-options.ts';

/** Each pool can override these options. They reach the processes, and are compared, as a part of `pools`. */
export const poolOptions = allTaking(null, {
  upstream: {
    reader: upstreams,
    byDefault: '',
    means:
      'Name and URL of a server that Limpet does not start. Pass the flag once for each server. Limpet sends requests to these servers instead of an app, and each user stays with one of them.',
    effect: '"n2=http://10.0.0.5:8080;weight=2" gets twice as many new users as others.',
  },
  stickiness: {
    reader: stickiness,
    byDefault: 'insert',
    means:
      "How Limpet keeps a user with one upstream, as a list of methods in order of preference. With `route`, the session cookie names the upstream, as Tomcat's does. With `learn`, Limpet remembers the session id. With `insert`, Limpet adds a cookie. With `hash`, it chooses by a value of the request, and with `ip` by the client's address. The methods also apply to an app's nodes, for users without a Limpet session. If `hash` comes first, it applies to all users.",
    effect:
      'With `none`, Limpet picks two upstreams for each request and takes the less busy one. For an app, Limpet by default follows the session id that the app sets, or else adds a cookie.',
  },
  versions: {
    reader: versions,
    byDefault: null,
    means:
      'Assigns new users to upstreams that have a `version`: by share, or by a header or cookie that names the version.',
    effect: 'Users keep their version. By default new users go to the upstreams without a version.',
  },
  failback: {
    reader: toggle,
    byDefault: 'false',
    means: 'Sends users back to their original upstream when it recovers.',
    effect: 'By default they stay at the new upstream and keep the session they have there.',
  },
  healthCheck: {
    reader: healthCheck,
    byDefault: 'off',
    means: 'Path that Limpet requests from every upstream at intervals to check its health.',
    effect: 'With `off`, Limpet judges an upstream only by its responses to users.',
  },
  slowStart: {
    reader: duration(0, hour),
    byDefault: '10s',
    means: 'Time over which a recovered upstream ramps up to its full share of new users.',
    effect: 'A longer time lets its caches fill. With 0, the upstream gets its full share at once.',
  },
  upstreamTimeout: {
    reader: durationOrNever(1_000, year),
    byDefault: '60s',
    means:
      "Time that an upstream has to begin its response, like nginx's proxy_read_timeout and HAProxy's timeout server.",
    effect:
      'After this time the client gets 504. A GET is retried on another upstream instead, unless the user would lose a session. Slow exports and long polling may need more time.',
  },
  bufferChunked: {
    reader: size(0, 256 * 1024 * 1024),
    byDefault: '0',
    means: 'Maximum size of a chunked request body that Limpet buffers and forwards with a Content-Length.',
    effect: 'A request with a larger body gets 413. With 0, Limpet streams such bodies.',
  },
  upstreamHost: {
    reader: { ...hostHeader, allowed: `preserve, upstream, or ${hostHeader.allowed}` },
    byDefault: 'preserve',
    means:
      "Host header for upstreams: the client's (preserve), the host in each upstream's URL (upstream), or a fixed one.",
    effect: 'X-Forwarded-Host always has the host that the client asked for.',
  },
  upstreamPath: {
    reader: text('<path>', 'a path such as / or /app, without a query', /^\/[!"$->@-~]{0,1023}$/),
    byDefault: null,
    means:
      "Path that replaces the prefix from the pool's paths, like the path in proxy_pass or ProxyPass. With /, Limpet removes the prefix.",
    effect:
      'Limpet restores the original prefix in redirects and cookie paths. It does not change links in response bodies.',
  },
  proxyRedirect: {
    reader: onOff,
    byDefault: 'on',
    means: "Rewrites redirects to an upstream's own host, port or path, like proxy_redirect and ProxyPassReverse.",
    effect: 'With `off`, clients get each Location as the upstream sent it.',
  },
  requestHeader: {
    reader: headers,
    byDefault: null,
    means: 'Header to set in requests to upstreams, like proxy_set_header. You can repeat this flag.',
    effect: "Limpet replaces the client's header of that name. An empty value removes the header.",
  },
  responseHeader: {
    reader: headers,
    byDefault: null,
    means: 'Header to set in every response, such as Strict-Transport-Security (HSTS). You can repeat this flag.',
    effect:
      "Limpet replaces the app's or upstream's header of that name, and an empty value removes it. You cannot make a private response public, or remove a Content-Security-Policy with a sandbox.",
  },
  upstreamCiphers: {
    reader: ciphers,
    byDefault: null,
    means: "Cipher suites offered to https upstreams, like nginx's proxy_ssl_ciphers.",
    effect: "By default these are Node's suites with forward secrecy.",
  },
  upstreamCa: {
    reader: path('<file>'),
    byDefault: null,
    means: 'PEM file of additional CA certificates for verifying https upstreams.',
    effect: "By default Limpet trusts Node's CA certificates and those in NODE_EXTRA_CA_CERTS.",
  },
  upstreamVerify: {
    reader: onOff,
    byDefault: 'on',
    means: 'Verifies the certificates of https upstreams.',
    effect: 'With `off`, anyone on the network path can read and change the traffic.',
  },
});

/** Settings for external upstreams. */
export type PoolSettings = ValuesOf<typeof poolOptions>;

export const poolOptionNames = Object.keys(poolOptions) as readonly (keyof PoolSettings)[];

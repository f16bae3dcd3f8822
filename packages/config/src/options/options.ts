import { describe } from '../parsing/fields.ts';
import {
  choice,
  ciphers,
  cookieName,
  duration,
  durationOrNever,
  headerName,
  networks,
  onOff,
  path,
  paths,
  routes,
  store,
  text,
  toggle,
  whole,
  wholeOrAuto,
  words,
} from '../parsing/option-readers.ts';
import { hour, second, year } from '../parsing/quantities.ts';
import type { ClusterOption, OptionTable, Schema, ValuesOf } from '../parsing/reader.ts';
import { poolOptions } from '../upstreams/pool-options.ts';
import { pools } from '../upstreams/pools-reader.ts';
import { clientLimitOptions } from './client-limit-options.ts';
import { presets } from './presets.ts';
import { lifecycleOptions, logOptions } from './process-options.ts';
import { sessionLimitOptions, sessionLogOptions, sessionStoreOptions } from './session-options.ts';

const host = text('<address>', 'a host name or an IP address', /^[0-9A-Za-z.:_%-]{1,253}$/);
const port = whole(0, 65_535);

/**
 * The one table of options: flags, environment variables, configuration keys, validation, help and `Config` come from it.
 * The key is the name in a configuration file; `flagOf` and `environmentOf` give the other two.
 */
const table = {
  nodes: {
    reader: wholeOrAuto(1, 256),
    byDefault: '4',
    takes: 'scale',
    means: 'Worker processes that run the app.',
    effect:
      'More nodes use more memory, and a crash affects fewer users. With 1, requests wait for the restart after a crash.',
  },
  balancers: {
    reader: whole(1, 32),
    byDefault: '1',
    takes: 'takeover',
    means: 'Balancer processes that share the port.',
    effect:
      'More balancers serve more requests per second if cores are free, and a crash of one closes fewer connections.',
  },
  port: {
    reader: port,
    byDefault: '8080',
    takes: 'stop',
    means: 'Port that clients connect to; 0 takes a free one. The app finds it in PORT.',
    effect: 'Ports below 1024 need privileges.',
  },
  host: {
    reader: host,
    byDefault: '127.0.0.1',
    takes: 'stop',
    means: 'Address that the port is opened on.',
    effect: 'With 0.0.0.0 or ::, other machines can connect.',
  },
  adminPort: {
    reader: port,
    byDefault: '9090',
    takes: 'takeover',
    means: 'Port of the dashboard and the admin API; 0 takes a free one.',
    effect: 'A second cluster on the machine needs a different one.',
  },
  adminHost: {
    reader: host,
    byDefault: '127.0.0.1',
    takes: 'takeover',
    means: 'Address that the admin port is opened on.',
    effect: 'Anything but loopback shows the state of the cluster to the network, and needs --admin-plain.',
  },
  adminPlain: {
    reader: toggle,
    byDefault: 'false',
    takes: null,
    means: 'Allows an --admin-host other than loopback, although the admin port uses plain HTTP.',
    effect: 'Anyone who can read the network traffic gets the admin token and can kill nodes with it.',
  },
  store: {
    reader: store,
    byDefault: 'buddy',
    takes: 'stop',
    means:
      "Where sessions are stored: buddy (in a log that outlives the workers), memory (lost with their node), sealed (in the user's cookie, up to 3,900 characters), or an external store such as redis://10.0.0.7:6379.",
    effect:
      'An external store outlives the machine and costs a round trip for each change. Put a URL with a password in LIMPET_STORE, because all users of the machine can read arguments.',
  },
  storeTrouble: {
    alias: 'storeFailureMode',
    reader: choice('fail', 'serve-from-memory'),
    byDefault: 'fail',
    takes: 'restart',
    means:
      "Whether requests with a session fail (503) or are served from their node's memory while the external store is unavailable.",
    effect:
      'With serve-from-memory, changes are written when the store is back, and are lost if their node dies first.',
  },
  allMachines: {
    reader: toggle,
    byDefault: 'false',
    takes: 'restart',
    means:
      'Makes limpet/socket.io and limpet/broadcast reach all machines that share a Redis store and the session keys.',
    effect: 'Each message then also goes through Redis, which keeps it for a few seconds. It needs Redis 6.2 or later.',
  },
  copies: {
    reader: whole(1, 3),
    byDefault: '2',
    takes: 'stop',
    means: 'Nodes assigned to each session with store buddy: its primary and its buddies.',
    effect:
      'With 1, sessions end when their node dies. With 2 or 3 they survive any number of crashes, at the same cost.',
  },
  cookie: {
    field: 'cookieName' as const,
    reader: cookieName,
    byDefault: 'JSESSIONID',
    takes: 'stop',
    means: 'Name of the session cookie. Adopted sessions keep the name that the app has given.',
    effect: 'A new name makes every client start without a session.',
  },
  hostCookie: {
    reader: toggle,
    byDefault: 'false',
    takes: null,
    means:
      'Adds the prefix __Host- to the session cookie, so browsers accept it only from this host, over TLS, for all paths.',
    effect: 'Sibling hosts and plain HTTP connections then cannot plant a session. Switching it signs all users out.',
  },
  sessionHeader: {
    field: 'headerName' as const,
    reader: headerName,
    byDefault: null,
    takes: 'stop',
    means:
      'Request header that may carry the session id, for clients without cookies. It takes precedence over the cookie.',
    effect: 'By default only the cookie is read.',
  },
  versionHeader: {
    reader: headerName,
    byDefault: null,
    takes: 'now',
    means: 'Request header whose value names the version of the app that a new user sees, while there are several.',
    effect:
      'It takes precedence over --version-cookie and the shares. Any client can send it; users with a session keep their version.',
  },
  versionCookie: {
    reader: cookieName,
    byDefault: null,
    takes: 'now',
    means: 'Cookie whose value names the version of the app that a new user sees, while there are several.',
    effect: 'It takes precedence over the shares.',
  },
  rebalance: {
    reader: onOff,
    byDefault: 'off',
    takes: 'now',
    means: 'Moves the busiest users of an overloaded node to other nodes, with their sessions.',
    effect: 'Moved users are no longer on the node that hashing selects; limpet canary list counts them.',
  },
  secretFile: {
    reader: path('<file>'),
    byDefault: null,
    takes: null,
    means: 'File of session keys, mode 0600, one per line: the first signs, all verify.',
    effect: 'By default Limpet generates keys at the first start and keeps them in the run directory.',
  },
  ...sessionStoreOptions,
  ...sessionLogOptions,
  tlsCert: {
    reader: paths,
    byDefault: '',
    takes: null,
    means:
      'TLS certificate followed by its chain, PEM; may be repeated, and each client gets the one for the host name it requests.',
    effect:
      'The port then serves HTTPS and session cookies are Secure. Limpet reloads the files when they are replaced.',
  },
  tlsKey: {
    reader: paths,
    byDefault: '',
    takes: null,
    means: 'Private key of each --tls-cert, PEM, without a passphrase, in the same order.',
    effect: 'It is read by the balancers; keep it readable for their user only.',
  },
  tlsCiphers: {
    reader: ciphers,
    byDefault: null,
    takes: 'stop',
    means: 'Cipher suites offered to clients, like ssl_ciphers of nginx; needs --tls-cert.',
    effect:
      "By default these are Node's suites with forward secrecy. HIGH:!aNULL also admits old clients that need RSA key exchange.",
  },
  http2: {
    reader: toggle,
    byDefault: 'false',
    takes: 'stop',
    means: 'Offers HTTP/2 to clients that support it; needs --tls-cert.',
    effect: 'A browser then sends all its requests over one connection. WebSockets still use HTTP/1.1.',
  },
  redirectPort: {
    reader: port,
    byDefault: null,
    takes: 'stop',
    means:
      'Port that redirects plain HTTP (308) to the same host and path over TLS; needs --tls-cert. 0 takes a free one.',
    effect: 'Browsers use port 80 for an address typed without https. Ports below 1024 need privileges.',
  },
  lane: {
    reader: choice('auto', 'fast', 'careful'),
    byDefault: 'auto',
    takes: 'now',
    means:
      "HTTP parser of the balancers. fast and auto use Limpet's own for ordinary requests; careful uses Node's parser and undici for all.",
    effect: 'careful costs more processor time. Use it to work around a bug in the fast lane.',
  },
  trustProxy: {
    reader: networks,
    byDefault: '',
    takes: 'now',
    means: 'Addresses of proxies whose X-Forwarded-* headers are trusted; may be repeated.',
    effect: 'Each of these machines can choose the client address and the signed-in user that the app sees.',
  },
  proxyProtocol: {
    reader: onOff,
    byDefault: 'off',
    takes: 'now',
    means: 'Connections from --trust-proxy begin with a header of the PROXY protocol, version 1 or 2.',
    effect: 'A connection from those proxies is closed if it lacks the header. Other clients are served without it.',
  },
  healthPath: {
    reader: text('<path>', 'a path such as /healthz, without a query', /^\/[0-9A-Za-z._~!$&'()*+;=:@%/-]{0,255}$/),
    byDefault: null,
    takes: 'now',
    means:
      'Health check path for load balancers in front of Limpet. It returns 200 while requests are served, else 503.',
    effect: 'The app never sees requests for this path.',
  },
  errorPages: {
    reader: path('<folder>'),
    byDefault: null,
    takes: 'now',
    means: "Folder with the site's own error pages: 502.html, 503.html and so on, or 5xx.html for all of a class.",
    effect:
      "Browsers get them in place of Limpet's pages. Programs still get JSON, and the app's own errors pass unchanged.",
  },
  keepAlive: {
    reader: duration(second, hour),
    byDefault: '75s',
    takes: 'now',
    means:
      "How long a connection of a client may be idle before it is closed. Unless you set it, the app's server.keepAliveTimeout applies if that is longer.",
    effect:
      'A longer time keeps more connections open. It must exceed the idle timeout of any balancer in front (often 60s).',
  },
  ...clientLimitOptions,
  deadline: {
    reader: duration(100, 600 * second),
    byDefault: '10s',
    takes: 'stop',
    means:
      'Longest time that Limpet makes a request wait while a node is replaced. Unless you set it, requests also wait for the app to start while no node is ready.',
    effect: 'With a longer time, fewer requests fail in an outage, but they fail later. Keep it above 5s.',
  },
  adoptSessions: {
    reader: onOff,
    byDefault: 'on',
    takes: null,
    means: 'Limpet keeps the sessions that express-session and @fastify/session would keep in the memory of a worker.',
    effect: 'With off, they end with their worker. A store that the app has chosen, such as Redis, is never touched.',
  },
  idle: {
    reader: duration(second, year),
    byDefault: '30m',
    takes: 'stop',
    means: 'A session ends after this long without a request.',
    effect:
      'A longer time signs fewer users out and uses more memory. The default is lowered to --absolute if that is below 30m. For adopted sessions the default is 14 days.',
  },
  absolute: {
    reader: duration(second, year),
    byDefault: '12h',
    takes: 'stop',
    means: 'A session ends this long after it began, even if it is in use.',
    effect:
      'It limits how long a stolen cookie works. The default is raised to --idle if that is above 12h. Adopted sessions have no such limit by default.',
  },
  keyLife: {
    alias: 'idempotencyTtl',
    reader: duration(second, year),
    byDefault: '24h',
    takes: 'stop',
    means:
      'How long a session stores the response to a request with an Idempotency-Key; at most until the session ends.',
    effect: 'Within this time a retry gets the stored response and does not run again. A longer time uses more memory.',
  },
  ...sessionLimitOptions,
  replayable: {
    reader: routes,
    byDefault: '',
    takes: 'restart',
    means:
      'Routes whose requests may be run again when their node dies, like GET: "POST /cart/*" (* is one segment of the path, /** at the end is any rest); may be repeated.',
    effect:
      'Clients get fewer 502 responses with an unknown outcome, but effects outside the session may happen twice.',
  },
  readyTimeout: {
    reader: duration(100, hour),
    byDefault: '60s',
    takes: 'now',
    means: 'Time the app may take from its start to listening.',
    effect: 'With a longer time, a start that hangs is detected later.',
  },
  drainTime: {
    field: 'drainMs' as const,
    reader: duration(0, hour),
    byDefault: '30s',
    takes: 'now',
    means: 'Time that a draining node has to finish its requests. Its WebSockets are closed evenly over this time.',
    effect: 'A longer time spreads out reconnects and lets slow requests finish, but slows a rolling restart.',
  },
  ...lifecycleOptions,
  hangKill: {
    alias: 'hangTimeout',
    reader: durationOrNever(2 * second, hour),
    byDefault: '30s',
    takes: 'takeover',
    means:
      'A node or balancer whose event loop is blocked for this long is replaced. The buddies take over the sessions of a node.',
    effect:
      'Users of a hung node wait this long. No node is killed with 0, or while a debugger is open. The only node is killed only if you set this option, because its memory may be all that the app has.',
  },
  orphanTimeout: {
    field: 'orphanMs' as const,
    reader: durationOrNever(second, year),
    byDefault: '10m',
    takes: 'restart',
    means: 'Workers and balancers exit after this long without a supervisor; with 0 they never do.',
    effect: 'If you restart the supervisor within this time, users notice nothing.',
  },
  nodeArgs: {
    reader: words,
    byDefault: '',
    takes: 'restart',
    means: 'Arguments for node itself, before the app file.',
    effect: '"--max-old-space-size=512" for instance limits the memory of each worker.',
  },
  envFile: {
    reader: paths,
    byDefault: '',
    takes: null,
    means: 'File of environment variables for the app, as for node; may be repeated, later ones win.',
    effect: 'A variable that is already set is never replaced. A reload, a restart and a deploy read the file again.',
  },
  ...logOptions,
  ...poolOptions,
  pools: {
    reader: pools,
    byDefault: '{}',
    takes: 'now',
    means:
      'Named groups of upstreams, each with its own hosts, paths and settings. Requests that match no pool go to the app, if there is one.',
    effect: 'Set it in the configuration file, or as JSON in the flag or variable.',
  },
  preset: {
    reader: presets,
    byDefault: '',
    takes: null,
    means:
      'Set of defaults for development, for production, or for the sessions of a kind of upstream; may be repeated.',
    effect: 'limpet check shows the resulting settings.',
  },
  config: {
    reader: path('<file>'),
    byDefault: null,
    takes: null,
    means: 'Configuration file, .yaml, .json or .mjs.',
    effect: 'By default Limpet reads limpet.config.yaml, .json or .mjs in the working directory, if there is one.',
  },
  runDir: {
    reader: path('<folder>'),
    byDefault: '.limpet',
    takes: null,
    means: 'Run directory: sockets, keys, output files. All commands find the cluster through it.',
    effect: 'A second cluster on the machine needs a second one.',
  },
} satisfies OptionTable;

export type Table = typeof table;

export type OptionName = keyof Table;

/** The value of every option, by its name. Times are milliseconds, sizes bytes, paths absolute. */
export type Settings = ValuesOf<Table>;

export const options: { readonly [K in OptionName]: ClusterOption<NonNullable<Settings[K]>> } = table;

export const optionNames = Object.keys(options) as readonly OptionName[];

/** The options of the short help. */
export const commonOptions: readonly OptionName[] = [
  'nodes',
  'port',
  'host',
  'watch',
  'envFile',
  'store',
  'trustProxy',
  'upstream',
  'config',
  'runDir',
];

/** Keys of a configuration file: every option but the one that names the file. */
export const configKeys = optionNames.filter((name) => name !== 'config');

/** The names that set an option, in order of precedence. */
export function namesOf(name: OptionName): readonly string[] {
  const { alias } = options[name];
  return alias === undefined ? [name] : [alias, name];
}

/** `adminPort` → `--admin-port`. */
export const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;

/** `adminPort` → `LIMPET_ADMIN_PORT`. */
export const environmentOf = (name: string): string =>
  `LIMPET_${name.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase()}`;

/** Editors use this schema to complete and validate a configuration file. */
export const configSchema: Schema = {
  $schema: 'http://json-schema.org/draft-07/schema#',
  title: 'Limpet: limpet.config.yaml, limpet.config.json',
  type: 'object',
  properties: {
    $schema: { type: 'string' },
    app: { type: 'string', description: 'File or command that limpet start runs if it is given none.' },
    ...Object.fromEntries(
      configKeys.flatMap((name) => namesOf(name).map((key) => [key, describe(options[name])] as const)),
    ),
  },
  patternProperties: { '^x-': true },
  additionalProperties: false,
};

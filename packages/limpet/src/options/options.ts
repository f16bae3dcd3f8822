import type { Store, StoreTrouble } from '@limpet/core';
import type { Option } from '../parsing/option.ts';
import {
  choice,
  duration,
  durationOrNever,
  networks,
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
import { type ClientLimitSettings, clientLimitOptions } from './client-limit-options.ts';
import { type LifecycleSettings, lifecycleOptions } from './lifecycle-options.ts';
import { type LogSettings, logOptions } from './log-options.ts';
import { type PresetName, presets } from './presets.ts';
import { type SessionLimitSettings, sessionLimitOptions } from './session-limit-options.ts';
import { type SessionLogSettings, sessionLogOptions } from './session-log-options.ts';
import { type PoolSettings, poolOptions } from './upstreams/pool-options.ts';
import { type PoolConfig, pools } from './upstreams/pools-reader.ts';

/** Every option with its resolved type. Times are milliseconds, paths absolute. */
export interface Settings
  extends LifecycleSettings,
    ClientLimitSettings,
    SessionLimitSettings,
    SessionLogSettings,
    LogSettings,
    PoolSettings {
  readonly nodes: number;
  readonly balancers: number;
  readonly host: string;
  readonly port: number;
  readonly adminHost: string;
  readonly adminPort: number;
  readonly adminPlain: boolean;
  readonly store: Store;
  readonly storeTrouble: StoreTrouble;
  readonly copies: number;
  readonly cookie: string;
  readonly hostCookie: boolean;
  readonly sessionHeader: string | null;
  readonly versionHeader: string | null;
  readonly rebalance: 'on' | 'off';
  readonly versionCookie: string | null;
  readonly secretFile: string | null;
  readonly tlsCert: readonly string[];
  readonly tlsKey: readonly string[];
  readonly http2: boolean;
  readonly lane: 'auto' | 'fast' | 'careful';
  readonly redirectPort: number | null;
  readonly trustProxy: readonly string[];
  readonly proxyProtocol: 'on' | 'off';
  readonly healthPath: string | null;
  readonly keepAlive: number;
  readonly deadline: number;
  readonly idle: number;
  readonly absolute: number;
  readonly keyLife: number;
  readonly replayable: readonly string[];
  readonly readyTimeout: number;
  readonly drainTime: number;
  readonly hangKill: number;
  readonly orphanTimeout: number;
  readonly nodeArgs: readonly string[];
  readonly envFile: readonly string[];
  readonly pools: readonly PoolConfig[];
  readonly preset: readonly PresetName[];
  readonly config: string | null;
  readonly runDir: string;
}

export type OptionName = keyof Settings;

const token = /^[!#$%&'*+\-.^_`|~0-9A-Za-z]{1,64}$/;
const host = text('<address>', 'a host name or an IP address', /^[0-9A-Za-z.:_%-]{1,253}$/);
const port = whole(0, 65_535);
const second = 1000;
const hour = 3_600_000;

/**
 * The one table of options: flags, environment variables, configuration keys, validation and help come from it.
 * The key is the name in a configuration file; `flagOf` and `environmentOf` give the other two.
 */
export const options: { readonly [K in OptionName]: Option<Settings[K]> } = {
  nodes: {
    reader: wholeOrAuto(1, 256),
    byDefault: '4',
    means: 'Worker processes that run the app.',
    effect:
      'More: a death moves less to each survivor, more memory is used. 1: after a death, requests wait for the next process.',
  },
  balancers: {
    reader: whole(1, 32),
    byDefault: '1',
    means: 'Balancer processes that share the port.',
    effect: 'More: more requests per second on a machine with free cores, fewer connections lost with one of them.',
  },
  port: {
    reader: port,
    byDefault: '8080',
    means: 'Port that clients connect to; 0 takes a free one. The app finds it in PORT.',
    effect: 'Ports below 1024 need privileges.',
  },
  host: {
    reader: host,
    byDefault: '127.0.0.1',
    means: 'Address that the port is opened on.',
    effect: '0.0.0.0 or :: lets other machines in.',
  },
  adminPort: {
    reader: port,
    byDefault: '9090',
    means: 'Port of the status page and the admin API; 0 takes a free one.',
    effect: 'Nothing else depends on it.',
  },
  adminHost: {
    reader: host,
    byDefault: '127.0.0.1',
    means: 'Address that the admin port is opened on.',
    effect: 'Anything but loopback shows the state of the cluster to the network, and needs --admin-plain.',
  },
  adminPlain: {
    reader: toggle,
    byDefault: 'false',
    means: 'The admin port may be opened on an address that is not loopback, although it speaks plain HTTP.',
    effect: 'Set: whoever can listen on the way reads the token, and can kill nodes with it.',
  },
  store: {
    reader: store,
    byDefault: 'buddy',
    means:
      'Where sessions live: buddy (in a log that outlives the workers), memory (lost with its node), sealed (in the cookie of their user, up to 3,900 characters), or a repository that outlives the machine, such as redis://10.0.0.7:6379.',
    effect:
      'memory loses the sessions of a node that dies; a repository is asked with each change. Give a URL with a password in LIMPET_STORE: arguments are for everybody on the machine to read.',
  },
  storeTrouble: {
    reader: choice('fail', 'serve-from-memory'),
    byDefault: 'fail',
    means:
      'While the repository of --store does not answer, requests with a session are refused (503), or served from the memory of their node.',
    effect:
      'serve-from-memory: people go on, and what they change is written when the repository is back; it is lost with a node that dies before.',
  },
  copies: {
    reader: whole(1, 3),
    byDefault: '2',
    means: 'The primary of each session and the buddies named for it; with store buddy.',
    effect: '1: sessions end when their node dies. 2 and 3 both survive any number of deaths, at the same cost.',
  },
  cookie: {
    reader: text('<name>', "a cookie name (letters, digits and -_.!#$%&'*+^`|~)", token),
    byDefault: 'JSESSIONID',
    means: 'Name of the session cookie.',
    effect: 'A new name makes every client start without a session.',
  },
  hostCookie: {
    reader: toggle,
    byDefault: 'false',
    means:
      'The name of the session cookie gets the prefix __Host-: browsers then take it from this host over TLS only, for all paths.',
    effect: 'Set: no neighbouring host or plain connection can plant a session. Every client starts without a session.',
  },
  sessionHeader: {
    reader: text('<name>', "a header name (letters, digits and -_.!#$%&'*+^`|~)", token),
    byDefault: null,
    means: 'Request header that may carry the session id, for clients without a cookie jar; it goes before the cookie.',
    effect: 'Unset: cookies only.',
  },
  versionHeader: {
    reader: text('<name>', "a header name (letters, digits and -_.!#$%&'*+^`|~)", token),
    byDefault: null,
    means: 'Request header whose value names the version of the app that a new user sees, while there are several.',
    effect: 'It goes before the cookie and the shares. Set: whoever sends it chooses; who has a session stays.',
  },
  versionCookie: {
    reader: text('<name>', "a cookie name (letters, digits and -_.!#$%&'*+^`|~)", token),
    byDefault: null,
    means: 'Cookie whose value names the version of the app that a new user sees, while there are several.',
    effect: 'It goes before the shares.',
  },
  rebalance: {
    reader: choice('on', 'off'),
    byDefault: 'off',
    means: 'The busiest users of a node that has more to do than others are moved to those, with their sessions.',
    effect: 'on: some users are not where arithmetic puts them; limpet canary list counts them.',
  },
  secretFile: {
    reader: path('<file>'),
    byDefault: null,
    means: 'File of session keys, mode 0600, one per line: the first signs, all verify.',
    effect: 'Unset: keys are made at first start and kept in the run directory.',
  },
  ...sessionLogOptions,
  tlsCert: {
    reader: paths,
    byDefault: '',
    means:
      'Certificate for TLS on the port, PEM, with its chain behind it; may be repeated, and each client gets the one for the name it asks for.',
    effect:
      'Set: the port speaks https and session cookies are Secure. Files that are replaced are taken up by themselves.',
  },
  tlsKey: {
    reader: paths,
    byDefault: '',
    means: 'Private key of each --tls-cert, PEM, without a passphrase, in the same order.',
    effect: 'It is read by the balancers; keep it readable for their user only.',
  },
  http2: {
    reader: toggle,
    byDefault: 'false',
    means: 'The port speaks HTTP/2, too, with clients that can; with --tls-cert.',
    effect:
      'Set: a browser sends all its requests over one connection. WebSockets take connections of HTTP/1.1, as ever.',
  },
  redirectPort: {
    reader: port,
    byDefault: null,
    means:
      'Port on which plain HTTP is answered by a redirect (308) to the same host and path over TLS; with --tls-cert. 0 takes a free one.',
    effect: '80 is where browsers look for an address typed without https; ports below 1024 need privileges.',
  },
  lane: {
    reader: choice('auto', 'fast', 'careful'),
    byDefault: 'auto',
    means:
      "Who reads requests: fast, Limpet's own reader where they are plain; careful, Node's parser and undici for all; auto, fast.",
    effect:
      'careful costs several times the processor time; it is for the day on which a fault of the fast lane is known.',
  },
  trustProxy: {
    reader: networks,
    byDefault: '',
    means: 'Addresses of the proxies in front, whose X-Forwarded-* headers are believed; may be repeated.',
    effect: 'More: more machines can choose the client address and the signed-in user that the app sees.',
  },
  proxyProtocol: {
    reader: choice('on', 'off'),
    byDefault: 'off',
    means: 'Connections from --trust-proxy begin with a header of the PROXY protocol, version 1 or 2.',
    effect: 'on: those proxies must send it, or their connections are closed; everybody else is served without.',
  },
  healthPath: {
    reader: text('<path>', 'a path such as /healthz, without a query', /^\/[0-9A-Za-z._~!$&'()*+;=:@%/-]{0,255}$/),
    byDefault: null,
    means: 'Path on the port that answers 200 while requests are served, else 503; for balancers in front.',
    effect: 'The app never sees it. Unset: there is none.',
  },
  keepAlive: {
    reader: duration(second, hour),
    byDefault: '75s',
    means: 'How long a connection of a client may be idle before it is closed.',
    effect: 'Longer: more idle connections. It must exceed the idle time of any balancer in front (often 60s).',
  },
  ...clientLimitOptions,
  deadline: {
    reader: duration(100, 600 * second),
    byDefault: '10s',
    means: 'Waiting that Limpet itself may add to a request while a node is replaced.',
    effect: 'Longer: fewer requests fail during trouble, those that do take longer. Keep it above 5s.',
  },
  idle: {
    reader: duration(second, 8760 * hour),
    byDefault: '30m',
    means: 'A session ends after this long without a request.',
    effect:
      'Longer: more memory, fewer people signed out. Unset: as long as --absolute, where that is shorter than 30m.',
  },
  absolute: {
    reader: duration(second, 8760 * hour),
    byDefault: '12h',
    means: 'A session ends this long after it began, whatever happens.',
    effect: 'Longer: a stolen cookie is of use for longer. Unset: as long as --idle, where that is longer than 12h.',
  },
  keyLife: {
    reader: duration(second, 8760 * hour),
    byDefault: '24h',
    means:
      'How long the answer of a request with an Idempotency-Key is kept in its session, and never longer than the session.',
    effect: 'Longer: a repetition is answered and not run again for longer, more memory.',
  },
  ...sessionLimitOptions,
  replayable: {
    reader: routes,
    byDefault: '',
    means:
      'Routes whose requests may be run again when their node dies, like GET: "POST /cart/*" (* is one segment of the path, /** at the end is any rest); may be repeated.',
    effect: 'More: fewer answers 502 unknown; whatever such a handler does outside its session may happen twice.',
  },
  readyTimeout: {
    reader: duration(100, 3600 * second),
    byDefault: '60s',
    means: 'Time the app may take from its start to listening.',
    effect: 'Longer: a start that hangs is noticed later.',
  },
  drainTime: {
    reader: duration(0, 3600 * second),
    byDefault: '30s',
    means: 'Time in which a node that is drained ends: its requests finish, its WebSockets are closed evenly over it.',
    effect: 'Longer: fewer clients connect anew at once, longer requests are not cut; a rolling restart takes longer.',
  },
  ...lifecycleOptions,
  hangKill: {
    reader: durationOrNever(2 * second, 3600 * second),
    byDefault: '30s',
    means: 'A node whose event loop has been blocked for so long is killed, and its sessions go on at their buddies.',
    effect: 'Longer: users of a hung node wait longer. Never while a debugger is open. 0: never.',
  },
  orphanTimeout: {
    reader: durationOrNever(second, 8760 * hour),
    byDefault: '10m',
    means: 'Time after which workers and balancers whose supervisor is gone end themselves; 0: never.',
    effect: 'Longer: more time to start the supervisor again before users notice.',
  },
  nodeArgs: {
    reader: words,
    byDefault: '',
    means: 'Arguments for node itself, before the app file.',
    effect: '"--max-old-space-size=512" for instance limits the memory of each worker.',
  },
  envFile: {
    reader: paths,
    byDefault: '',
    means: 'File of environment variables for the app, as for node; may be repeated, later ones win.',
    effect: 'A variable that is already set is never replaced.',
  },
  ...logOptions,
  ...poolOptions,
  pools: {
    reader: pools,
    byDefault: '{}',
    means:
      'Several groups of such programs, by name: each with its hosts, paths, upstreams and what else differs from the others. An app beside them gets what no pool takes.',
    effect: 'It is for the configuration file; elsewhere it is written as JSON.',
  },
  preset: {
    reader: presets,
    byDefault: '',
    means:
      'Settings that fit together, for what is not given otherwise: for development or production, or for the sessions of other programs; may be repeated.',
    effect: 'limpet check shows what comes of them.',
  },
  config: {
    reader: path('<file>'),
    byDefault: null,
    means: 'Configuration file, .yaml, .json or .mjs.',
    effect: 'Unset: limpet.config.yaml, .json or .mjs in the working directory, if there is one.',
  },
  runDir: {
    reader: path('<folder>'),
    byDefault: '.limpet',
    means: 'Run directory: sockets, keys, output files. All commands find the cluster through it.',
    effect: 'A second cluster on the machine needs a second one.',
  },
};

export const optionNames = Object.keys(options) as readonly OptionName[];

/** Keys of a configuration file: every option but the one that names the file. */
export const configKeys = optionNames.filter((name) => name !== 'config');

/** `adminPort` → `--admin-port`. */
export const flagOf = (name: string): string => `--${name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;

/** `adminPort` → `LIMPET_ADMIN_PORT`. */
export const environmentOf = (name: string): string =>
  `LIMPET_${name.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase()}`;

// Writes docs/configuration.md and the schema of the configuration file from the one table of options in
// packages/config; test/repository/configuration-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientLimitOptions } from '../../packages/config/dist/options/client-limit-options.js';
import {
  commonOptions,
  configSchema,
  flagOf,
  optionNames,
  options,
} from '../../packages/config/dist/options/options.js';
import { presetValues } from '../../packages/config/dist/options/presets.js';
import { logOptions } from '../../packages/config/dist/options/process-options.js';
import { sessionLimitOptions, sessionLogOptions } from '../../packages/config/dist/options/session-options.js';
import { healthCheckShape } from '../../packages/config/dist/upstreams/health-check-options.js';
import { poolOptions } from '../../packages/config/dist/upstreams/pool-options.js';
import { ownFields } from '../../packages/config/dist/upstreams/pools-reader.js';
import { stickinessKinds } from '../../packages/config/dist/upstreams/stickiness-kinds.js';
import { upstreamShape } from '../../packages/config/dist/upstreams/upstream-options.js';
import { versionsShape } from '../../packages/config/dist/upstreams/version-options.js';
import { cell, code } from './markdown-text.mjs';

/** The names of a table's options, without those that the page shows first. */
const restOf = (part) => Object.keys(part).filter((name) => !commonOptions.includes(name));

/** The options under each heading of the page. */
const groups = {
  first: commonOptions,
  app: ['job', 'notify', 'nodeArgs', 'asIs', 'appPort', 'waitReady', 'readyPath', 'readyTimeout', 'startTogether'],
  develop: ['watchIgnore', 'inspect', 'inspectPort'],
  deploy: [
    'drainTime',
    'stopTimeout',
    'killTimeout',
    'killSignal',
    'keepOld',
    'keepDeploy',
    'versionHeader',
    'versionCookie',
  ],
  failures: ['deadline', 'replayable', 'idempotencyTtl', 'hangTimeout', 'maxMemory', 'orphanTimeout', 'errorPages'],
  sessions: ['idle', 'absolute', 'adoptSessions', 'cookie', 'hostCookie', 'sessionHeader', 'secretFile'],
  storage: [...restOf(sessionLogOptions), 'storeFailureMode', 'connectRedis', 'allMachines'],
  https: [
    'tlsCert',
    'tlsKey',
    'redirectPort',
    'acmeWebroot',
    'serverNames',
    'redirectFrom',
    'http2',
    'tlsCiphers',
    'responseHeader',
  ],
  proxy: ['healthPath', 'keepAlive', 'proxyProtocol', 'behindFront'],
  files: ['static', 'spa', 'immutable', 'publish'],
  load: ['balancers', 'rebalance', 'compress', 'lane', 'sleepAfter'],
  monitor: [...restOf(logOptions), 'adminPort', 'adminHost', 'adminPlain'],
  clientLimits: restOf(clientLimitOptions),
  sessionLimits: restOf(sessionLimitOptions),
  upstreams: restOf(poolOptions).filter((name) => name !== 'responseHeader'),
  pools: ['pools'],
  presets: ['preset'],
};

for (const name of optionNames) {
  const times = Object.values(groups).filter((names) => names.includes(name)).length;
  if (times !== 1) throw new Error(`the option ${name} is in ${times} of the page's groups: put it in exactly one`);
}

/** For an option that a guide describes, the page has only the first sentence of the help, and this link. */
const guides = {
  watch: '[Development](development.md#restart-when-a-file-changes)',
  job: '[Background workers and cron jobs](jobs.md)',
  sleepAfter: '[Let idle sites sleep](sleep.md)',
  config: '[The file](#the-file)',
  store: '[Choose a session store](stores.md#choose-a-session-store)',
  upstream: '[Load balance existing servers](backends.md)',
  appPort:
    '[Apps with several servers](compatibility.md#apps-with-several-servers), and for `--as-is`, [What works differently](other-languages.md#what-works-differently)',
  readyPath: '[When a worker is ready](compatibility.md#when-a-worker-is-ready)',
  startTogether: '[Migrations at startup](database-migrations.md#migrations-at-startup)',
  asIs: '[Python, PHP and other languages](other-languages.md)',
  killTimeout: '[Graceful shutdown](shutdown.md)',
  keepOld: '[Keep open tabs working](deploys.md#keep-open-tabs-working)',
  keepDeploy: '[Deploy a new version](deploys.md#deploy-a-new-version)',
  replayable: '[Replayable routes](guarantees.md#replayable-routes)',
  idle: '[Session lifetime](sessions.md#session-lifetime)',
  absolute: '[Session lifetime](sessions.md#session-lifetime)',
  hangTimeout: '[A node is suspect](troubleshooting.md#a-node-is-suspect)',
  maxMemory: '[Memory keeps growing](troubleshooting.md#memory-keeps-growing), which also covers jobs',
  errorPages: '[Custom error pages](http.md#custom-error-pages)',
  sessionLog: '[Power failures](guarantees.md#power-failures)',
  sessionSync: '[Power failures](guarantees.md#power-failures)',
  storeFailureMode: '[When Redis fails](stores.md#when-redis-fails)',
  connectRedis: '[From connect-redis](migration.md#from-connect-redis)',
  killSignal: '[Graceful shutdown](shutdown.md)',
  adoptSessions: '[From express-session](migration.md#from-express-session-or-fastifysession)',
  allMachines: '[Send messages between servers](stores.md#send-messages-between-servers)',
  tlsCert: '[TLS](http.md#tls)',
  proxyProtocol: '[Forwarding headers](http.md#forwarding-headers)',
  behindFront: '[Multiple apps on one server](multiple-apps.md)',
  healthPath: '[Health checks](monitoring.md#health-checks)',
  rebalance: '[One node is busier than the others](troubleshooting.md#one-node-is-busier-than-the-others)',
  lane: '[HTTP parsers](http.md#http-parsers)',
  log: '[Logs](logs.md)',
  nodeRequests: "[Limit each node's requests](http.md#limit-each-nodes-requests)",
  sendTimeout: '[Slow clients](http.md#slow-clients)',
  stickiness: '[Stickiness](backends.md#stickiness)',
  versions: '[Versions](backends.md#versions)',
  upstreamPath: '[Pools, paths and headers](backends.md#pools-paths-and-headers)',
};

/**
 * The column "default" gives what an unchanged app with express-session gets. For these options that is not simply the default value, which
 * each function takes as its argument.
 */
const defaults = {
  idle: (value) => `14 days with express-session; ${value} with Limpet's own sessions`,
  absolute: (value) => `none with express-session; ${value} with Limpet's own sessions`,
  cookie: (value) => `the app's own name with express-session; ${value} with Limpet's own sessions`,
  hangTimeout: (value) => `${value}; never if the cluster has only one node`,
  deadline: (value) => `${value}, and longer while no node is ready`,
  stopTimeout: () => '`6s`; `60s` in a service',
  sessionSync: (value) => `${value}; \`1s\` in a service`,
  nodeRequests: (value) => `${value}, for no limit`,
  sendTimeout: () => 'one hour; 30 s while the balancer is low on connections or memory',
  sessionLogBytes: () => 'a quarter of the memory',
  log: () =>
    '`raw` in a service, even with `--preset production`; otherwise `pretty` on a terminal, and `json` elsewhere',
};

/** The page explains times, sizes and names once, so their examples are left out. */
const allowedOf = (reader) =>
  reader.allowed
    .replace(/, such as (?:(?:500ms|10s|30m|12h|512m?|16k|10m|2g)\b(?:, | or )?)+/, '')
    .replace(/ \(letters, digits and \S+\)/, '')
    .replace(/^a name of letters, digits and \S+$/, 'a name')
    .replace('a whole number from ', '');

/** One table row for each key; `names` formats the first column. */
function table(fields, names) {
  const rows = Object.entries(fields).map(([name, field]) => {
    const { reader, byDefault, isRequired, means, effect, guide, formatDefault = (value) => value } = field;
    const unset = isRequired ? 'required' : '';
    const given = formatDefault(byDefault ? code(byDefault) : unset);
    const text = guide ? `${cell(means.split(/(?<=\.) (?=[A-Z])/)[0])} See ${guide}.` : cell(`${means} ${effect}`);
    return `| ${names(name)} | ${given} | ${cell(allowedOf(reader))} | ${text} |`;
  });
  return `| name | default | allowed | what it does |\n|---|---|---|---|\n${rows.join('\n')}`;
}

const flagName = (name) => code(flagOf(name));
const oneName = (name) => code(name);

const optionTable = (names) =>
  table(
    Object.fromEntries(
      names.map((name) => [name, { ...options[name], guide: guides[name], formatDefault: defaults[name] }]),
    ),
    flagName,
  );

const presetTable = () => {
  const rows = Object.entries(presetValues).map(([preset, values]) => {
    const settings = Object.entries(values).map(([name, value]) => code(`${name}: ${value}`));
    return `| ${code(preset)} | ${settings.join('<br>')} |`;
  });
  return `| preset | is the same as |\n|---|---|\n${rows.join('\n')}`;
};

function stickinessTable() {
  const fields = Object.entries(stickinessKinds).flatMap(([kind, { shape }]) =>
    Object.entries(shape.fields).map(([name, field]) => [`${kind};${name}`, field]),
  );
  return table(Object.fromEntries(fields), oneName);
}

export const configurationPage = () => `<!-- npm run docs writes this page from the table of options. -->

# Options

You can set each option as a flag (\`--admin-port\`), as an environment variable (\`LIMPET_ADMIN_PORT\`), or as a key of [the configuration file](#the-file) (\`adminPort\`).
A flag overrides the variable, the variable overrides the file, and the file overrides a [preset](#presets). [Values](#values) says how to write times, sizes and lists.

The "default" column shows the value for an app that uses express-session or @fastify/session.

A _node_ is one instance of your app, and its _worker_ is the process that runs it. A _balancer_ is the reverse proxy that forwards requests to the nodes. The default session store is called \`buddy\` because each session has a _buddy_: a second node that takes over if the first one dies. The [glossary](glossary.md) explains the other terms.

## The first ten

Most apps need only these options.

${optionTable(groups.first)}

The other options are grouped by task:

- Your app: [start it](#start-the-app), [develop it](#develop), [restart and deploy it](#restart-deploy-and-stop), [handle failures](#handle-failures)
- Sessions: [their lifetime and cookie](#set-the-lifetime-and-the-cookie-of-sessions), [where they are stored](#store-sessions), [their limits](#session-limits)
- Traffic: [HTTPS](#serve-https), [a proxy in front](#run-behind-a-proxy), [more load](#serve-more-load), [monitoring](#monitor-the-cluster), [limits on clients](#client-limits)
- Servers that Limpet does not start: [upstreams and pools](#upstreams-and-pools)

## The file

Limpet reads \`limpet.config.yaml\` in the working directory, or the file that you name with \`--config\`. The name may also end in \`.yml\`, \`.json\`, \`.jsonc\` or \`.mjs\`.
Paths in the file are relative to the file's folder. The first line of this example lets your editor complete and check the keys:

\`\`\`yaml
# yaml-language-server: $schema=./node_modules/limpet/config.schema.json
app: server.js # or a command; limpet start then needs no argument
preset: production
nodes: 6
port: 3000
idle: 1h
replayable:
  - POST /cart/*
\`\`\`

- A JSON file names the schema under the key \`"$schema"\`. It may have comments and trailing commas.
- A \`.mjs\` file exports the settings as its default export.
- A file that contains a password must have mode 0600.
- This file and each \`--env-file\` are limited to 1 MiB, and each environment variable to 128 KiB.
- Values must be UTF-8, and may be nested up to 32 levels deep.
- An \`--env-file\` may have up to 1,000 blank lines in a row.
- You may also write a key as \`admin-port\` or \`admin_port\`.

After you have changed the file, \`limpet reload\` [applies it to the running cluster](production.md#change-the-configuration).

### Check your settings

[\`limpet check\`](commands.md#limpet-check) prints the settings that the next start would use, and where each one comes from.
If \`limpet start\` would refuse your settings, \`limpet check\` lists the problems:

\`\`\`text
limpet: these arguments or settings cannot be used:
  - "balancers" in /srv/shop/limpet.config.yaml:1 is 40: expected a whole number from 1 to 32
  - LIMPET_PORT (environment) is 70000: expected a whole number from 0 to 65535
  - "pools.shop.upstream.n1.wieght" in /srv/shop/limpet.config.yaml:7 is not a known key: did you mean weight? [LIMPET_OPTIONS]
\`\`\`

### Values

| value | written like | what it means |
|---|---|---|
| time | \`500ms\`, \`10s\`, \`30m\`, \`12h\`, \`2d\`, \`1w\`, \`90 min\`, \`1m30s\` | \`m\` is a minute. A number without a unit is in milliseconds. |
| size | \`512\`, \`16k\`, \`10m\`, \`1.5g\`, \`10MB\`, \`10 MiB\` | All units are powers of 1024, so \`10m\`, \`10MB\` and \`10MiB\` are all 10,485,760 bytes. A number without a unit is in bytes. |
| switch | \`true\`, \`yes\`, \`on\` or \`1\`; \`false\`, \`no\`, \`off\` or \`0\` | On a command line, \`--watch\` alone means \`true\`, and \`--watch=false\` overrides a \`true\` in the file. Where 0 turns a limit off, you may also write \`off\`. |
| list | an array in a file, commas in a variable, a repeated flag | |

A value that has several keys also fits on one line. For example, \`/health;every=5s\` means \`{ path: /health, every: 5s }\`. In a shell, put quotes around such a line.

### Presets

${optionTable(groups.presets)}

If you use several presets, a later one overrides an earlier one. A [pool](backends.md#pools-paths-and-headers) can have its own preset, such as \`tomcat\`.

${presetTable()}

## Start the app

${optionTable(groups.app)}

## Develop

${optionTable(groups.develop)}

## Restart, deploy and stop

${optionTable(groups.deploy)}

## Handle failures

${optionTable(groups.failures)}

## Set the lifetime and the cookie of sessions

${optionTable(groups.sessions)}

## Store sessions

${optionTable(groups.storage)}

## Session limits

[Sessions](sessions.md#limits) says what happens when a session or a node reaches a limit.

${optionTable(groups.sessionLimits)}

## Serve HTTPS

${optionTable(groups.https)}

## Run behind a proxy

First pass the proxy's address to \`--trust-proxy\`.

${optionTable(groups.proxy)}

## Serve static files

${optionTable(groups.files)}

## Serve more load

${optionTable(groups.load)}

## Monitor the cluster

${optionTable(groups.monitor)}

## Client limits

[HTTP](http.md#limits) lists the limits that you cannot change.

${optionTable(groups.clientLimits)}

## Upstreams and pools

These options are for [load balancing existing servers](backends.md). They apply to the servers in \`--upstream\`, and are the defaults for every pool.

${optionTable([...groups.upstreams, ...groups.pools])}

### Keys of a pool

A pool accepts \`upstream\`, \`responseHeader\`, the options above, and these keys:

${table(ownFields, oneName)}

### Keys of an upstream

An upstream is either a URL, or an object with these keys:

${table(upstreamShape.fields, oneName)}

### Keys of a stickiness method

Write a key after its method, as in \`learn;cookie=SESSION;idle=2h\`. In the file, a method may also be an object that has the method's name under \`kind\`.

${stickinessTable()}

### Keys of versions

Write shares such as \`v2=5\`, or an object with these keys:

${table(versionsShape.fields, oneName)}

### Keys of a health check

Write \`off\`, a path, or an object with these keys:

${table(healthCheckShape.fields, oneName)}
`;

export const schemaFile = () => `${JSON.stringify(configSchema, null, 2)}\n`;

const fileOf = (path) => fileURLToPath(new URL(`../../${path}`, import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(fileOf('docs/configuration.md'), configurationPage());
  writeFileSync(fileOf('packages/limpet/config.schema.json'), schemaFile());
}

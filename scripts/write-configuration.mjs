// Writes docs/configuration.md and the schema of the configuration file from the one table of options in packages/config;
// test/house/configuration-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientLimitOptions } from '../packages/config/dist/options/client-limit-options.js';
import {
  commonOptions,
  configSchema,
  flagOf,
  namesOf,
  optionNames,
  options,
} from '../packages/config/dist/options/options.js';
import { presetValues } from '../packages/config/dist/options/presets.js';
import { logOptions } from '../packages/config/dist/options/process-options.js';
import { sessionLimitOptions, sessionLogOptions } from '../packages/config/dist/options/session-options.js';
import { healthCheckShape } from '../packages/config/dist/upstreams/health-check-options.js';
import { poolOptions } from '../packages/config/dist/upstreams/pool-options.js';
import { ownFields } from '../packages/config/dist/upstreams/pools-reader.js';
import { stickinessKinds } from '../packages/config/dist/upstreams/stickiness-kinds.js';
import { upstreamShape } from '../packages/config/dist/upstreams/upstream-options.js';
import { versionsShape } from '../packages/config/dist/upstreams/version-options.js';

/** The names of a table's options, without those that the page shows first. */
const restOf = (part) => Object.keys(part).filter((name) => !commonOptions.includes(name));

/** The options under each heading of the page. */
const groups = {
  first: commonOptions,
  app: ['nodeArgs', 'appPort', 'waitReady', 'readyPath', 'readyTimeout', 'startTogether'],
  develop: ['watchIgnore', 'inspect', 'inspectPort'],
  deploy: ['drainTime', 'stopTimeout', 'killTimeout', 'keepOld', 'keepDeploy', 'versionHeader', 'versionCookie'],
  failures: ['deadline', 'replayable', 'keyLife', 'hangKill', 'maxMemory', 'orphanTimeout', 'errorPages'],
  sessions: ['idle', 'absolute', 'adoptSessions', 'cookie', 'hostCookie', 'sessionHeader', 'secretFile'],
  storage: [...restOf(sessionLogOptions), 'copies', 'storeTrouble', 'connectRedis', 'allMachines'],
  https: ['tlsCert', 'tlsKey', 'redirectPort', 'http2', 'tlsCiphers'],
  proxy: ['healthPath', 'keepAlive', 'proxyProtocol'],
  load: ['balancers', 'rebalance', 'lane'],
  monitor: [...restOf(logOptions), 'adminPort', 'adminHost', 'adminPlain'],
  clientLimits: restOf(clientLimitOptions),
  sessionLimits: restOf(sessionLimitOptions),
  upstreams: restOf(poolOptions),
  pools: ['pools'],
  presets: ['preset'],
};

for (const name of optionNames) {
  const times = Object.values(groups).filter((names) => names.includes(name)).length;
  if (times !== 1) throw new Error(`the option ${name} is in ${times} of the page's groups: put it in exactly one`);
}

const code = (text) => `\`${text}\``;

/** Escapes Markdown syntax in a table cell, except inside code spans. */
const cell = (text) =>
  text
    .replaceAll(/(`[^`]+`)|([\\`*_<])/g, (_, span, sign) => span ?? `\\${sign}`)
    .replaceAll('|', '\\|')
    .replaceAll('\n', ' ');

/** The page explains times, sizes and names once, so their examples are left out. */
const allowedOf = (reader) =>
  reader.allowed
    .replace(/, such as (?:500ms|512), [^,]+,? (?:30m )?or (?:12h|10m)/, '')
    .replace(/ \(letters, digits and \S+\)/, '')
    .replace('a whole number from ', '');

/** One table row for each key; `names` formats the first column. */
function table(fields, names) {
  const rows = Object.entries(fields).map(([name, { reader, byDefault, isRequired, means, effect }]) => {
    const unset = isRequired ? 'required' : '';
    const given = byDefault ? code(byDefault) : unset;
    return `| ${names(name)} | ${given} | ${cell(allowedOf(reader))} | ${cell(`${means} ${effect}`)} |`;
  });
  return `| name | default | allowed | what it does |\n|---|---|---|---|\n${rows.join('\n')}`;
}

const flagNames = (name) => namesOf(name).map(flagOf).map(code).join('<br>');
const oneName = (name) => code(name);

const optionTable = (names) => table(Object.fromEntries(names.map((name) => [name, options[name]])), flagNames);

const presetTable = () => {
  const rows = Object.entries(presetValues).map(([preset, values]) => {
    const settings = Object.entries(values).map(([name, value]) => code(`${name}: ${value}`));
    return `| ${code(preset)} | ${settings.join('<br>')} |`;
  });
  return `| preset | is the same as |\n|---|---|\n${rows.join('\n')}`;
};

const stickinessTables = () =>
  Object.entries(stickinessKinds)
    .map(([kind, { means, shape }]) => `#### ${code(kind)}\n\n${means}\n\n${table(shape.fields, oneName)}`)
    .join('\n\n');

export const configurationPage = () => `# Options

You can give each option as a flag (\`--admin-port\`), as an environment variable (\`LIMPET_ADMIN_PORT\`), or as a key of [the configuration file](#the-file) (\`adminPort\`).
A flag overrides the variable, the variable overrides the file, and the file overrides a [preset](#presets). [Values](#values) says how to write times, sizes and lists.

## The first ten

Most apps need no other options than these.

${optionTable(groups.first)}

The other options are grouped by task:

- Your app: [start it](#start-the-app), [develop it](#develop), [restart and deploy it](#restart-deploy-and-stop), [handle failures](#handle-failures)
- Sessions: [their lifetime and cookie](#set-the-lifetime-and-the-cookie-of-sessions), [where they are stored](#store-sessions), [their limits](#session-limits)
- Traffic: [HTTPS](#serve-https), [a proxy in front](#run-behind-a-proxy), [more load](#serve-more-load), [monitoring](#monitor-the-cluster), [limits on clients](#client-limits)
- Servers that Limpet does not start: [upstreams](#upstreams), [pools](#pools)

Where a table shows two names for an option, both work. Messages and \`limpet check\` use the first name, and \`limpet check --json\` uses the second.

## The file

Limpet reads \`limpet.config.yaml\` in the working directory, or the file that you name with \`--config\`. The name may also end in \`.yml\`, \`.json\`, \`.jsonc\` or \`.mjs\`.
A relative path in the file starts at the file's folder. With the first line of this example, your editor can complete and check the keys:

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
- You may also write a key as \`admin-port\` or \`admin_port\`.

After you have changed the file, \`limpet reload\` [applies it to the running cluster](production.md#change-the-configuration).

### Check your settings

\`limpet check\` shows the settings of the next start, and not those of a running cluster. It starts nothing. It prints the settings that you have made, says where each comes from, and counts the options that have their default. \`limpet check --all\` prints those too.
If \`limpet start\` would refuse your settings, \`limpet check\` lists the problems:

\`\`\`text
limpet: these arguments or settings cannot be used:
  - LIMPET_PORT (environment) is 70000: expected a whole number from 0 to 65535
  - "copies" in /srv/shop/limpet.config.yaml:1 is 4: expected a whole number from 1 to 3
  - "pools.shop.upstream.n1.wieght" in /srv/shop/limpet.config.yaml:7 is not a known key: did you mean weight? [LIMPET_OPTIONS]
\`\`\`

### Values

| value | written like | what it means |
|---|---|---|
| time | \`500ms\`, \`10s\`, \`30m\`, \`12h\`, \`2d\`, \`1w\`, \`90 min\`, \`1m30s\` | \`m\` is a minute. A number without a unit counts milliseconds. |
| size | \`512\`, \`16k\`, \`10m\`, \`1.5g\`, \`10MB\`, \`10 MiB\` | Every unit counts in steps of 1024, so \`10m\`, \`10MB\` and \`10MiB\` are all 10,485,760 bytes. A number without a unit counts bytes. |
| switch | \`true\`, \`yes\`, \`on\` or \`1\`; \`false\`, \`no\`, \`off\` or \`0\` | On a command line, \`--watch\` alone means \`true\`, and \`--watch=false\` overrides a \`true\` in the file. Where 0 turns a limit off, you may also write \`off\`. |
| list | an array in a file, commas in a variable, a repeated flag | |

A value that has several keys also fits on one line. For example, \`/health;every=5s\` means \`{ path: /health, every: 5s }\`. In a shell, put quotes around such a line.

### Presets

${optionTable(groups.presets)}

If you give several presets, a later one overrides an earlier one. A [pool](#pools) can have its own preset, such as \`tomcat\`.

${presetTable()}

## Start the app

${optionTable(groups.app)}

## Develop

You find \`--watch\` among [the ten main options](#the-first-ten), at the top of this page.

${optionTable(groups.develop)}

## Restart, deploy and stop

${optionTable(groups.deploy)}

## Handle failures

${optionTable(groups.failures)}

## Set the lifetime and the cookie of sessions

${optionTable(groups.sessions)}

## Store sessions

These options go with \`--store\`, which is one of [the ten main options](#the-first-ten).

${optionTable(groups.storage)}

## Session limits

[Sessions](sessions.md#limits) says what happens when a session or a node reaches a limit.

${optionTable(groups.sessionLimits)}

## Serve HTTPS

${optionTable(groups.https)}

## Run behind a proxy

First give the proxy's address to \`--trust-proxy\`, which is one of [the ten main options](#the-first-ten).

${optionTable(groups.proxy)}

## Serve more load

${optionTable(groups.load)}

## Monitor the cluster

${optionTable(groups.monitor)}

## Client limits

[HTTP](http.md#limits) lists the limits that you cannot change.

${optionTable(groups.clientLimits)}

## Upstreams

An upstream is [a server that Limpet does not start](backends.md). You name your upstreams with \`--upstream\`, or in the file:

\`\`\`yaml
preset: tomcat
healthCheck: /health
upstream:
  n1: http://10.0.0.5:8080
  n2: http://10.0.0.6:8080
\`\`\`

The following options apply to those upstreams. They are also the defaults of every [pool](#pools).

${optionTable(groups.upstreams)}

## Pools

${optionTable(groups.pools)}

\`\`\`yaml
healthCheck: /health;every=5s
pools:
  shop:
    hosts: [shop.example.org]
    preset: tomcat
    upstream:
      n1: http://10.0.0.5:8080
      n2: { url: http://10.0.0.6:8080, weight: 2, requests: 200 }
  blog:
    paths: [/blog]
    preset: php
    upstream:
      php: https://blog.internal
    healthCheck:
      path: /blog/status
      body: ok
\`\`\`

A pool has a name. Its keys are \`upstream\`, the [options for upstreams](#upstreams), and these:

${table(ownFields, oneName)}

Limpet sends a request to the pool whose host matches most exactly. If several pools match equally, it takes the one with the longest matching path. Upstreams that you give outside of \`pools\` serve the requests that match no pool.

Limpet ignores top-level keys that begin with \`x-\`. In YAML, such a key can hold settings that several pools share:

\`\`\`yaml
x-tomcat: &tomcat
  preset: tomcat
  healthCheck: /health
pools:
  shop: { <<: *tomcat, paths: [/shop], upstream: { n1: http://10.0.0.5:8080 } }
  blog: { <<: *tomcat, paths: [/blog], upstream: { n1: http://10.0.0.6:8080 } }
\`\`\`

### An upstream

An upstream has a name, and either a URL or an object with the following keys. You use the name in commands, and \`limpet status\` shows it. With Tomcat, choose the name that its session cookie ends with.

${table(upstreamShape.fields, oneName)}

### Stickiness

Give one method, or several in order of preference, as \`route,insert\` or as a list in the file. Write a method as its name, or as an object that has the name under \`kind\` and any of the keys below.
With \`none\`, Limpet picks two upstreams for each request and takes the less busy one.

${stickinessTables()}

### Versions

Give shares such as \`v2=5\`, or an object with the following keys. [Versions of a pool](backends.md#versions) explains what they do.

${table(versionsShape.fields, oneName)}

### A health check

Give \`off\`, a path, or an object with the following keys.

${table(healthCheckShape.fields, oneName)}

\`npm run docs\` writes this page from Limpet's table of options.
`;

export const schemaFile = () => `${JSON.stringify(configSchema, null, 2)}\n`;

const fileOf = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(fileOf('docs/configuration.md'), configurationPage());
  writeFileSync(fileOf('packages/limpet/config.schema.json'), schemaFile());
}

// Writes docs/configuration.md and the schema of the configuration file from the one table of options in packages/config;
// test/house/configuration-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { clientLimitOptions } from '../packages/config/dist/options/client-limit-options.js';
import { configSchema, flagOf, namesOf, options } from '../packages/config/dist/options/options.js';
import { presetValues } from '../packages/config/dist/options/presets.js';
import { lifecycleOptions, logOptions } from '../packages/config/dist/options/process-options.js';
import { sessionLimitOptions } from '../packages/config/dist/options/session-options.js';
import { healthCheckShape } from '../packages/config/dist/upstreams/health-check-options.js';
import { poolOptions } from '../packages/config/dist/upstreams/pool-options.js';
import { ownFields } from '../packages/config/dist/upstreams/pools-reader.js';
import { stickinessKinds } from '../packages/config/dist/upstreams/stickiness-kinds.js';
import { upstreamShape } from '../packages/config/dist/upstreams/upstream-options.js';
import { versionsShape } from '../packages/config/dist/upstreams/version-options.js';

const parts = [lifecycleOptions, clientLimitOptions, sessionLimitOptions, logOptions, poolOptions];
const isApart = (name) => name === 'pools' || parts.some((part) => Object.hasOwn(part, name));
const mainOptions = Object.fromEntries(Object.entries(options).filter(([name]) => !isApart(name)));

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

\`npm run docs\` writes this page from the tables that the commands read.

Each option can be a flag (\`--admin-port\`), a variable (\`LIMPET_ADMIN_PORT\`) or a key of the configuration file (\`adminPort\`). A flag overrides the variable, the variable overrides the file,
and the file overrides a [preset](#presets). Where the tables show two names, both work, and messages use the first. \`limpet check\` and JSON output use the second.

\`limpet check\` prints every setting with its source, and refuses whatever a start would refuse:

\`\`\`text
limpet: the settings cannot be used as they are:
  - LIMPET_PORT (environment) is 70000: a whole number from 0 to 65535
  - "copies" in /srv/shop/limpet.config.yaml:1 is 4: a whole number from 1 to 3
  - "pools.shop.upstream.n1.wieght" in /srv/shop/limpet.config.yaml:7 is not a known key: did you mean weight? [LIMPET_OPTIONS]
\`\`\`

\`limpet reload\` [applies a changed file](production.md#change-the-configuration).

## The file

\`limpet.config.yaml\` (or \`.yml\`, \`.json\`, \`.jsonc\`, \`.mjs\`) in the working directory, or what \`--config\` names. Relative paths in it start at its folder.
Editors complete and check it by the schema that comes with the package:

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

A JSON file takes the schema as \`"$schema"\`, and may have comments and trailing commas. A \`.mjs\` file exports the same object as its default. A file with a password must have mode 0600.
Keys may also be written as \`admin-port\` or \`admin_port\`. Top-level keys that begin with \`x-\` are ignored, so in YAML they can hold shared settings:

\`\`\`yaml
x-tomcat: &tomcat
  preset: tomcat
  healthCheck: /health
pools:
  shop: { <<: *tomcat, paths: [/shop], upstream: { n1: http://10.0.0.5:8080 } }
  blog: { <<: *tomcat, paths: [/blog], upstream: { n1: http://10.0.0.6:8080 } }
\`\`\`

One group of upstreams is written like any other option. Several groups are [pools](#pools):

\`\`\`yaml
preset: tomcat
healthCheck: /health
upstream:
  n1: http://10.0.0.5:8080
  n2: http://10.0.0.6:8080
\`\`\`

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

Values that belong together may stand in one line, as they do on a command line: \`/health;every=5s\` is \`{ path: /health, every: 5s }\`.
A shell wants quotes around it.

## Presets

A preset is a list of defaults. If you give several, later ones override earlier ones. A pool can have the preset of a server.

${presetTable()}

## Values

| value | written like | what it means |
|---|---|---|
| time | \`500ms\`, \`10s\`, \`30m\`, \`12h\`, \`2d\`, \`1w\`, \`90 min\`, \`1m30s\` | \`m\` is a minute. A bare number counts milliseconds. |
| size | \`512\`, \`16k\`, \`10m\`, \`1.5g\`, \`10MB\`, \`10 MiB\` | Every unit counts in steps of 1024, whatever follows its letter: \`10m\`, \`10MB\` and \`10MiB\` are 10,485,760 bytes. A bare number counts bytes. |
| switch | \`true\`, \`yes\`, \`on\` or \`1\`; \`false\`, \`no\`, \`off\` or \`0\` | On a command line \`--watch\` alone means \`true\`, and \`--watch=false\` takes back what a file says. Where 0 turns a limit off, \`off\` does, too. |
| list | an array in a file, commas in a variable, a repeated flag | |

## Processes, ports and sessions

${table(mainOptions, flagNames)}

## Starting and ending workers

${table(lifecycleOptions, flagNames)}

## Client limits

[HTTP](http.md#limits) has the fixed limits.

${table(clientLimitOptions, flagNames)}

## Session limits

[Sessions](sessions.md#limits) says what happens at each.

${table(sessionLimitOptions, flagNames)}

## Logs

${table(logOptions, flagNames)}

## Upstreams

These options are for [other servers](backends.md). They are also the defaults of every [pool](#pools).

${table(poolOptions, flagNames)}

## Pools

\`pools\` in the file; \`--pools\` and \`LIMPET_POOLS\` take the same as JSON. Each has a name, the keys of
[upstreams](#upstreams), and these:

${table(ownFields, oneName)}

A request goes to the pool whose host fits most exactly, then to the one with the longest path. Upstreams that are given outside of \`pools\` serve
what no pool takes.

### An upstream

Its name, and a URL or an object with these keys. The name is what a cookie of Tomcat ends with, what commands take and what \`status\` shows.

${table(upstreamShape.fields, oneName)}

### Stickiness

One method, or several in order of preference: \`route,insert\`, or a list in a file. Each is its name, or an object with its name as \`kind\` and these
keys. \`none\`: each request goes to the less busy of two.

${stickinessTables()}

### Versions

Shares such as \`v2=5\`, or an object with these keys. What they do: [versions of a pool](backends.md#versions).

${table(versionsShape.fields, oneName)}

### A health check

\`off\`, a path, or an object with these keys.

${table(healthCheckShape.fields, oneName)}
`;

export const schemaFile = () => `${JSON.stringify(configSchema, null, 2)}\n`;

const fileOf = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) {
  writeFileSync(fileOf('docs/configuration.md'), configurationPage());
  writeFileSync(fileOf('packages/limpet/config.schema.json'), schemaFile());
}

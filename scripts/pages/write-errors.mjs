// Writes docs/errors.md from the tables in packages/core/src/errors; test/repository/errors-page.test.ts compares.
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { warningTable } from '@limpet/core';
import { code } from './markdown-text.mjs';

/** The errors whose message cannot name the remedy, mostly because the site's visitors read it. */
const remedies = [
  [
    ['LIMPET_ALL_NODES_FAILED'],
    'The app failed every time Limpet started it. See [The app does not start](troubleshooting.md#the-app-does-not-start).',
  ],
  [
    ['LIMPET_NO_NODE', 'LIMPET_NOT_EXECUTED', 'LIMPET_NOT_ANSWERED'],
    'No node or upstream served the request in time. `limpet status` shows which are down, and why. The client can send the request again.',
  ],
  [
    ['LIMPET_UNKNOWN', 'LIMPET_EXECUTED', 'LIMPET_REPEATED'],
    'The worker died or closed the connection during the request. To let Limpet retry more of these requests, declare [replayable routes](guarantees.md#replayable-routes).',
  ],
  [
    ['LIMPET_HANDED_OVER'],
    'A slow request was still running when its session moved, as in [a restart or a deploy](guarantees.md#restarts-and-deploys).',
  ],
  [
    ['LIMPET_REFUSED'],
    'Similar requests have crashed workers. See [A node keeps crashing](troubleshooting.md#a-node-keeps-crashing).',
  ],
  [
    ['LIMPET_NO_ANSWER'],
    'The response did not begin within `--response-timeout`, or within `--upstream-timeout` for an upstream.',
  ],
  [['LIMPET_UNKNOWN_ANSWER'], "The app sent [an invalid response](http.md#responses). Limpet's logs show the reason."],
  [
    ['LIMPET_OVERLOADED'],
    'Requests arrive [faster than the app serves them](http.md#overload), or the balancer has [no connection left](http.md#limits) for them.',
  ],
  [
    ['LIMPET_NODE_FULL', 'LIMPET_NOT_KEPT'],
    'There are too many sessions, or one is too large. Raise [the limit](sessions.md#limits) that the logs mention.',
  ],
  [
    [
      'LIMPET_BODY_TOO_LARGE',
      'LIMPET_CHUNK_EXTENSIONS',
      'LIMPET_HEADERS_TOO_LARGE',
      'LIMPET_TARGET_TOO_LONG',
      'LIMPET_REQUEST_TIMEOUT',
    ],
    'The request exceeded [a limit on clients](configuration.md#client-limits). `limpet status` names the option.',
  ],
  [
    ['LIMPET_OVERTAKEN'],
    'Two nodes changed the same attribute in [an external store](stores.md#redis-and-valkey). A sticky load balancer in front makes that rare.',
  ],
  [
    ['LIMPET_SESSION_SCHEMA'],
    'The session has a schema number that this version of the app [does not read](deploy-rules.md#session-schemas).',
  ],
  [
    ['LIMPET_GONE', 'LIMPET_SESSION_GONE'],
    'While this request was running, the user signed out in another request, or signed in and got a new session.',
  ],
  [
    ['LIMPET_ROUTE_LOCKED'],
    "The user's other requests have held [the lock of this route](sessions.md#parallel-requests) for too long.",
  ],
  [
    ['LIMPET_DEADLINE'],
    'A node or [an external store](stores.md#when-redis-fails) did not reply in time. Check `limpet status`, and try again.',
  ],
  [
    [
      'LIMPET_BAD_REQUEST',
      'LIMPET_METHOD',
      'LIMPET_METHOD_UNKNOWN',
      'LIMPET_EXPECTATION',
      'LIMPET_HTTP_VERSION',
      'LIMPET_WEBSOCKET_VERSION',
      'LIMPET_LOOP',
    ],
    'The balancer [refuses such requests](http.md#refused-requests).',
  ],
  [['LIMPET_NO_POOL'], "No [pool](backends.md#pools-paths-and-headers) matches the request's host and path."],
];

export const errorsPage = () => `<!-- npm run docs writes this page, with scripts/pages/write-errors.mjs. -->

# Errors

Every error has a stable code, such as \`LIMPET_PORT_IN_USE\`, and most messages say what to do. This page explains the others.

A program finds the code in \`error.code\` of a \`LimpetError\`, in the output of a command with \`--json\`, and in the JSON body of an error response. The header [\`Limpet-Outcome\`](guarantees.md#outcomes) tells a client whether it may send its request again.

A _node_ is one instance of your app, and its _worker_ is the process that runs it. The [glossary](glossary.md) explains the other terms.

## Errors whose message names no remedy

Your site's visitors can read most of these messages, so the messages do not mention specific nodes, files or options.

| code | cause and remedy |
|---|---|
${remedies.map(([names, text]) => `| ${names.map(code).join(', ')} | ${text} |`).join('\n')}

## Warnings

These warnings appear in a worker's log and in \`process.on('warning')\`.

| code | cause |
|---|---|
${Object.entries(warningTable)
  .map(([name, cause]) => `| ${code(name)} | ${cause} |`)
  .join('\n')}
`;

const file = fileURLToPath(new URL('../../docs/errors.md', import.meta.url));
if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(file, errorsPage());

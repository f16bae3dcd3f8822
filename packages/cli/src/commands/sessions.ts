import { clientCommand, connect, flag, jsonFlag, printResult } from '@limpet/cli-base/line/command';
import { readSecretArgument, sessionIdAdvice } from '@limpet/cli-base/line/flag-values';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import { ago, count, formatWhole } from '@limpet/cli-base/terminal/units';
import { type AffinitySource, defaultPool, nodePool } from '@limpet/core';
import type { FollowedSession, WhyPinned, WhyResult } from '@limpet/supervisor';
import { explainUncounted, formatHeaviest, formatSessionLog, formatSessions } from '../output/format-sessions.ts';

const noSessionCreated =
  'This cookie selects a node, but no session has its id: Limpet can create one only for an app that uses session(), and not in sealed cookies. Sign in and use the cookie that the app sets: docs/load-tests.md shows how.';

export const session = clientCommand({
  name: 'session',
  usage: 'session [cookie, id or short hash] [options]',
  summary: 'creates a session and prints its cookie, or describes a session',
  about: `Without an argument, creates an empty session on a random node and prints its cookie. That works for apps that use Limpet's session(); express-session and @fastify/session accept only cookies that the app has signed. With an argument, prints the session's node, age, size and attribute names, but no values. The output identifies sessions by the short hash. ${sessionIdAdvice}`,
  words: [0, 1],
  wordName: 'a cookie, an id or a short hash',
  examples: [
    ['limpet session', 'JSESSIONID=…'],
    ['curl -b "$(limpet session)" http://127.0.0.1:8080/', 'a request in that session'],
    ['limpet session 629011ec', 'a session that a log line names'],
  ],
  async run(call) {
    const ask = await connect(call);
    if (call.words.length === 0) {
      const made = await ask('session', { create: true });
      if (!made.isCreated) call.screen.err(noSessionCreated);
      return printResult(call, made, [made.cookie]);
    }
    const name = await readSecretArgument(call);
    const { id: _, ...found } = await ask('find', { name });
    return printResult(call, found, formatSession(found));
  },
});

/** Lines of `limpet session <id>`. */
export function formatSession(found: Omit<FollowedSession, 'id'>): readonly string[] {
  const { hash, primary, buddies, version, createdAt, bytes, attributes } = found;
  const buddy = buddies.length === 0 ? 'it has no buddy' : `buddy ${buddies.join(' ')}`;
  return [
    `session ${hash} is on ${primary}, ${buddy}`,
    `created ${ago(createdAt)}, changed ${count(version, 'time')}, ${formatWhole(bytes)} bytes`,
    ...attributes.map(([name, size]) => `  ${name} ${formatWhole(size)}`),
  ];
}

export const sessions = clientCommand({
  name: 'sessions',
  usage: 'sessions [--top] [options]',
  summary: 'shows how many sessions each node holds, and the largest',
  about:
    'Shows how many sessions each node holds, how much memory they use, and the size of the session log. With --top, shows the ten largest sessions of the cluster and the size of each attribute.',
  flags: [
    flag('--top', 'Shows the largest sessions and their attributes.'),
    flag('--ids', 'With --top, shows the full ids, which are secret, instead of short hashes.'),
    jsonFlag,
  ],
  examples: [
    ['limpet sessions', 'shows how much memory sessions use'],
    ['limpet sessions --top', 'the largest sessions and their attributes'],
  ],
  async run(call) {
    const ask = await connect(call);
    const status = await ask('status', null);
    const { nodes, sessionLog } = status;
    const uncounted = explainUncounted(status);
    const linesOf = (table: readonly string[]) => [
      ...(uncounted === null ? table : [uncounted]),
      ...formatSessionLog(status),
    ];
    if (call.flags.has('--top')) {
      const found = await ask('sessions', { ids: call.flags.has('--ids') });
      return printResult(call, { ...found, sessionLog }, linesOf(formatHeaviest(found)));
    }
    const shown = nodes.map(({ id, sessions, bytes, memoryBytes, sessionShare }) => ({
      id,
      sessions,
      bytes,
      memoryBytes,
      sessionShare,
    }));
    return printResult(call, { nodes: shown, sessionLog }, linesOf(formatSessions(shown)));
  },
});

export const why = clientCommand({
  name: 'why',
  usage: 'why <cookie or id>',
  summary: 'shows which node has a session, and why',
  about: `Shows which node serves a session, and which nodes would take it over. If the cookie does not belong to a session that Limpet stores, the command shows the node or upstream to which the balancers send that user. ${sessionIdAdvice}`,
  words: [1, 1],
  wordName: 'a cookie or an id',
  examples: [
    ["limpet why 'JSESSIONID=EGq0…'", 'a cookie as the browser shows it'],
    ['limpet session | limpet why -', 'from standard input'],
  ],
  async run(call) {
    const ask = await connect(call);
    const id = await readSecretArgument(call);
    const found = await ask('why', { id });
    return printResult(call, found, 'pins' in found ? formatPins(found) : formatWhy(found));
  },
});

const learned = 'the balancers route by this id, which the app has set';
const pinReasons: { readonly [by in AffinitySource]: string } = {
  detect: learned,
  learn: learned,
  connection: learned,
  route: 'the route at the end of the id leads there',
  insert: "Limpet's own cookie names it",
  link: 'the user has followed a pin link',
  hash: "the cookie's hash selects it",
  ip: "the user's address selects it",
};

/** Lines of `limpet why` for a cookie without a session of Limpet. */
export const formatPins = ({ pins }: WhyPinned): readonly string[] =>
  pins.flatMap(({ pool, upstream, by, isAvailable }) => {
    const name = pool === nodePool || pool === defaultPool ? upstream : `${pool}/${upstream}`;
    return [
      `${name} ${isAvailable ? 'serves' : 'has served'} this user: ${pinReasons[by]}`,
      ...(isAvailable ? [] : [`${name} is not in service, so the next request goes to another`]),
    ];
  });

/** Lines of `limpet why`. */
export function formatWhy({ hash, secret, secrets, ranks, primary, held, reason }: WhyResult): readonly string[] {
  const signed = secrets === 1 ? 'signed by this cluster' : `signed with secret ${secret} of ${secrets}`;
  const home = ranks[0]?.node ?? null;
  const words = {
    primary: home === primary ? 'primary: serves the session' : `primary while ${home} is not in service`,
    buddy: `buddy: takes over if ${primary} dies`,
    spare: '',
    absent: 'not in service',
  };
  return [
    `session ${hash}, ${signed}`,
    ...formatTable(
      ['rank', 'node', ''],
      ranks.map(({ node, role }, at) => [String(at + 1), node, words[role]]),
    ),
    ...(reason === null ? [] : [formatReason(reason)]),
    held === null
      ? 'no node has this session: it has no data yet, or it has ended'
      : `created ${ago(held.createdAt)}, changed ${count(held.version, 'time')}, ${formatWhole(held.bytes)} bytes`,
  ];
}

function formatReason(reason: NonNullable<WhyResult['reason']>): string {
  switch (reason.kind) {
    case 'put':
      return `its user was moved to ${reason.place} ${ago(reason.since)}, by limpet move, a link or --rebalance`;
    case 'version':
      return `the session was created in ${reason.name}, and stays there`;
    case 'rollout':
      return `the users of ${reason.from} are moving to ${reason.to}, and this user has moved`;
  }
}

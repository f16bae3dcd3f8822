import { clientCommand, connect, printResult } from '@limpet/cli-base/line/command';
import { readSecretArgument, sessionIdAdvice } from '@limpet/cli-base/line/flag-values';
import { formatTable } from '@limpet/cli-base/terminal/layout';
import { ago, count, formatWhole } from '@limpet/cli-base/terminal/units';
import { type AffinitySource, defaultPool, nodePool } from '@limpet/core';
import type { WhyPinned, WhyResult } from '@limpet/supervisor';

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

import type { WhyResult } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readSecretArgument } from '../command-line/secret-argument.ts';
import { count } from '../output/format-banner.ts';
import { formatBytes } from '../output/format-sessions.ts';
import { ago } from '../terminal/format-ago.ts';
import { formatTable } from '../terminal/format-table.ts';

export const why: Command = {
  name: 'why',
  usage: 'why <cookie or id>',
  summary: 'says which node has a session, and why that one',
  about:
    'Verifies the signature of a session id and ranks the nodes for it, as the balancers do: the first in the ring is the primary, the next is its buddy. A session id gives access to the session: pass - to read it from standard input and keep it out of the process list.',
  words: [1, 1],
  wordName: 'a cookie or an id',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ["limpet why 'JSESSIONID=EGq0…'", 'a cookie as the browser shows it'],
    ['limpet session | limpet why -', 'from standard input'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const id = await readSecretArgument(call);
    const found = (await askCluster(runDir, 'why', { id })) as WhyResult;
    call.screen.lines(call.flags.has('--json') ? [JSON.stringify(found)] : formatWhy(found));
    return 0;
  },
};

/** Lines of `limpet why`. */
export function formatWhy({ hash, secret, secrets, view, ranks, primary, held, reason }: WhyResult): readonly string[] {
  const signed = secrets === 1 ? 'signed by this cluster' : `signed with secret ${secret} of ${secrets}`;
  const where = view === null ? 'there is no view yet' : `ranked in view ${view.term}.${view.number}`;
  const home = ranks[0]?.node ?? null;
  const words = {
    primary: home === primary ? 'primary: serves the session' : `primary while ${home} is not in the ring`,
    buddy: `buddy: takes over if ${primary} dies`,
    spare: '',
    absent: 'not in the ring',
  };
  return [
    `session ${hash}, ${signed}, ${where}`,
    ...formatTable(
      ['rank', 'node', ''],
      ranks.map(({ node, role }, at) => [String(at + 1), node, words[role]]),
    ),
    ...(reason === null ? [] : [formatReason(reason)]),
    held === null
      ? 'no node has this session: it has no data yet, or it has ended'
      : `created ${ago(held.createdAt)}, changed ${count(held.version, 'time')}, ${formatBytes(held.bytes)} bytes`,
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

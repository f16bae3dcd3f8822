import { clientCommand, connect, printResult } from '@limpet/cli-base/line/command';
import { readSecretArgument, sessionIdAdvice } from '@limpet/cli-base/line/flag-values';
import { ago, count, formatWhole } from '@limpet/cli-base/terminal/units';
import type { FollowedSession } from '@limpet/supervisor';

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

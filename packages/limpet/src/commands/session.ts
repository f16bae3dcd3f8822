import type { FollowedSession } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readSecretArgument } from '../command-line/secret-argument.ts';
import { count } from '../output/format-banner.ts';
import { formatBytes } from '../output/format-sessions.ts';
import { ago } from '../terminal/format-ago.ts';

export const session: Command = {
  name: 'session',
  usage: 'session [cookie, id or short hash] [options]',
  summary: 'prints a new session cookie, or describes a session',
  about:
    "Without an argument, prints a cookie with a new session id for a random node; the first write creates the session. With an argument, prints the session's node, age, size and attribute names, but no values. Logs identify sessions by the short hash. A session id gives access to the session: pass - to read it from standard input and keep it out of the process list.",
  words: [0, 1],
  wordName: 'a cookie, an id or a short hash',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet session', 'JSESSIONID=…'],
    ['curl -b "$(limpet session)" http://127.0.0.1:8080/', 'a request that is pinned from the start'],
    ['limpet session 629011ec', 'a session that a log line names'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster } = await import('@limpet/supervisor');
    const isJson = call.flags.has('--json');
    if (call.words.length === 0) {
      const made = (await askCluster(runDir, 'session', null)) as { readonly cookie: string };
      call.screen.out(isJson ? JSON.stringify(made) : made.cookie);
      return 0;
    }
    const name = await readSecretArgument(call);
    const { id: _, ...found } = (await askCluster(runDir, 'find', { name })) as FollowedSession;
    call.screen.lines(isJson ? [JSON.stringify(found)] : formatSession(found));
    return 0;
  },
};

/** Lines of `limpet session <id>`. */
export function formatSession(found: Omit<FollowedSession, 'id'>): readonly string[] {
  const { hash, primary, buddies, version, createdAt, bytes, attributes } = found;
  const buddy = buddies.length === 0 ? 'it has no buddy' : `buddy ${buddies.join(' ')}`;
  return [
    `session ${hash} is on ${primary}, ${buddy}`,
    `created ${ago(createdAt)}, changed ${count(version, 'time')}, ${formatBytes(bytes)} bytes`,
    ...attributes.map(([name, size]) => `  ${name} ${formatBytes(size)}`),
  ];
}

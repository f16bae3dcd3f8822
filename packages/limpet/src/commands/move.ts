import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readDestination } from '../command-line/destination.ts';
import { runToCompletion } from '../command-line/long-running-command.ts';
import { readSecretArgument } from '../command-line/secret-argument.ts';

export const move: Command = {
  name: 'move',
  usage: 'move <cookie or id> --to <node|version|home> [--json]',
  summary: "puts one user's sessions on a node or a version of the app",
  about:
    "Moves the user's sessions, then their requests. The assignment survives sign-in, sign-out and restarts of nodes and supervisor. While the node is down, another node with the same version serves the user. --to home removes the assignment. A session id gives access to the session: pass - to read it from standard input and keep it out of the process list.",
  words: [1, 1],
  wordName: 'a cookie or an id',
  options: clientOptions,
  flags: [{ flag: '--to', kind: 'value', placeholder: '<place>', means: 'A node, a version, or home.' }, jsonFlag],
  examples: [
    ["limpet move 'JSESSIONID=EGq0…' --to n3", 'moves a user to the node that you are debugging'],
    ['limpet move - --to home < cookie.txt', 'returns the user to the node that hashing selects'],
  ],
  async run(call) {
    const to = readDestination(call);
    const session = await readSecretArgument(call);
    const { askCluster } = await import('@limpet/supervisor');
    await askCluster(await findRunDir(call), 'put', { session, to });
    return runToCompletion(call, {
      isDone: ({ settled, next }) => settled && next === null,
      describe: () => 'moving the sessions of the user',
      done: to.kind === 'home' ? 'the user is back on the default node' : `the user is on ${to.name}`,
    });
  },
};

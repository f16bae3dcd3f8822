import { clientCommand, connect, jsonFlag } from '@limpet/cli-base/line/command';
import { readDestination, readSecretArgument, sessionIdAdvice } from '@limpet/cli-base/line/flag-values';
import { runToCompletion } from '@limpet/cli-base/line/long-running-command';

export const move = clientCommand({
  name: 'move',
  usage: 'move <cookie or id> --to <node|version|home> [--json]',
  summary: "puts one user's sessions on a node or a version of the app",
  about: `Moves one user, with their sessions, to a node or a version. The user stays there after a sign-in, a sign-out or a restart of the node, until you stop the cluster. While the node is down, another node with the same version serves the user. --to home undoes the move. ${sessionIdAdvice}`,
  words: [1, 1],
  wordName: 'a cookie or an id',
  flags: [{ flag: '--to', kind: 'value', placeholder: '<place>', means: 'A node, a version, or home.' }, jsonFlag],
  examples: [
    ["limpet move 'JSESSIONID=EGq0…' --to n3", 'moves a user to the node that you are debugging'],
    ['limpet move - --to home < cookie.txt', 'returns the user to the node that hashing selects'],
  ],
  async run(call) {
    const to = readDestination(call);
    const session = await readSecretArgument(call);
    const ask = await connect(call);
    await ask('put', { session, to });
    return runToCompletion(call, {
      isDone: ({ settled }) => settled,
      describe: () => 'moving the sessions of the user',
      done: to.kind === 'home' ? 'the user is back on the default node' : `the user is on ${to.name}`,
    });
  },
});

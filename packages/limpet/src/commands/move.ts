import { type Command, clientOptions, findRunDir, jsonFlag } from '../command-line/command.ts';
import { readDestination } from '../command-line/destination.ts';
import { runToCompletion } from '../command-line/long-running-command.ts';
import { readSecretArgument } from '../command-line/secret-argument.ts';

export const move: Command = {
  name: 'move',
  usage: 'move <cookie or id> --to <node|version|home> [--json]',
  summary: "puts one user's sessions on a node or a version of the app",
  about:
    'His sessions go there first, then his requests, and what he does later stays there, also after he signs in or out. It holds through deaths of nodes and of the supervisor; while the node is down he is served by another one of its version. --to home forgets it. Whoever has an id has the session: with - it is read from standard input, where no list of processes shows it.',
  words: [1, 1],
  wordName: 'a cookie or an id',
  options: clientOptions,
  flags: [{ flag: '--to', kind: 'value', placeholder: '<place>', means: 'A node, a version, or home.' }, jsonFlag],
  examples: [
    ["limpet move 'JSESSIONID=EGq0…' --to n3", 'where a debugger is attached'],
    ['limpet move - --to home < cookie.txt', 'back to where arithmetic puts him'],
  ],
  async run(call) {
    const to = readDestination(call);
    const session = await readSecretArgument(call);
    const { askCluster } = await import('@limpet/supervisor');
    await askCluster(await findRunDir(call), 'put', { session, to });
    return runToCompletion(call, {
      isDone: ({ settled, next }) => settled && next === null,
      describe: () => 'his sessions go first, then he',
      done: to.kind === 'home' ? 'he is where he would be without it' : `he is on ${to.name}`,
    });
  },
};

import { clientCommand, jsonFlag, usageError } from '../command-line/command.ts';
import { readNode } from '../command-line/flag-values.ts';
import { describeMove, runToCompletion } from '../command-line/long-running-command.ts';
import { count } from '../output/units.ts';

export const restart = clientCommand({
  name: 'restart',
  usage: 'restart <node> | restart --rolling',
  summary: 'restarts one node, or all in turn, without losing a request',
  about:
    'Drains the node and starts it again. --rolling restarts all nodes, each after the previous one has its sessions back, so changed code is loaded without a failed request. It also follows the link through which the app was named, such as current. The restart continues if the supervisor is replaced.',
  words: [0, 1],
  wordName: 'a node',
  flags: [{ flag: '--rolling', kind: 'switch', placeholder: '', means: 'All nodes, one after the other.' }, jsonFlag],
  examples: [
    ['limpet restart n2', 'one node'],
    ['limpet restart --rolling', 'all of them, after the app was changed'],
  ],
  async run(call) {
    const isRolling = call.flags.has('--rolling');
    if (isRolling === call.words.length > 0) throw usageError('limpet restart needs a node, or --rolling');
    const node = isRolling ? null : readNode(call);
    const isLeft = (restarts: readonly string[]) => (node === null ? restarts.length > 0 : restarts.includes(node));
    return runToCompletion(call, {
      question: 'restart',
      endsWorkers: true,
      body: node === null ? null : { node },
      // A node that was down is started directly and never appears in `restarts`.
      isDone: ({ restarts, settled, next, ring }) =>
        settled && next === null && !isLeft(restarts) && (node === null || ring.includes(node)),
      describe: (status) => {
        const left = status.restarts.length;
        const what =
          node !== null
            ? `restarting ${node}`
            : left > 0
              ? `${count(left, 'node')} left to restart`
              : 'restarting the last node';
        return `${what} · ${describeMove(status)}`;
      },
      failure: ({ nodes, abandonedRestart }) => {
        if (abandonedRestart !== undefined) return abandonedRestart;
        const failed = nodes.find(({ id, givenUp }) => givenUp && (node === null || id === node));
        return failed === undefined ? null : `${failed.id} stays down: ${failed.reason}`;
      },
      done: node === null ? 'all nodes were restarted' : `${node} was restarted`,
    });
  },
});

import { clientCommand, jsonFlag, usageError } from '../command-line/command.ts';
import { readNode } from '../command-line/flag-values.ts';
import { describeMove, findFailedNode, runToCompletion } from '../command-line/long-running-command.ts';
import { count } from '../output/units.ts';

export const restart = clientCommand({
  name: 'restart',
  usage: 'restart [<node>] [--json]',
  summary: 'restarts one node, or all in turn, without losing a request',
  about:
    'Drains the node and starts it again. Without a node, it restarts all nodes, each after the previous one has its sessions back, so changed code is loaded without a failed request. It then also follows the link through which the app was named, such as current. If a node does not start, the command stops there and fails, and the other nodes keep running. The restart continues if the supervisor is replaced.',
  words: [0, 1],
  wordName: 'a node',
  flags: [
    { flag: '--rolling', kind: 'switch', placeholder: '', means: 'All nodes, one after the other, as without a node.' },
    jsonFlag,
  ],
  examples: [
    ['limpet restart n2', 'one node'],
    ['limpet restart', 'all of them, after the app was changed'],
  ],
  async run(call) {
    const isRolling = call.words.length === 0;
    if (!isRolling && call.flags.has('--rolling'))
      throw usageError('--rolling restarts all nodes: leave out the node, or --rolling');
    const node = isRolling ? null : readNode(call);
    const isLeft = (restarts: readonly string[]) => (node === null ? restarts.length > 0 : restarts.includes(node));
    return runToCompletion(call, {
      question: 'restart',
      endsWorkers: true,
      body: node === null ? null : { node },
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
      failure: (status) => {
        const down = status.nodes.flatMap(({ id, givenUp }) => (givenUp && status.restarts.length === 0 ? id : []));
        // While the node is in the queue, the supervisor gives the verdict.
        const awaited = node === null ? down : isLeft(status.restarts) ? [] : [node];
        return status.abandonedRestart ?? findFailedNode(status, awaited);
      },
      done: node === null ? 'all nodes were restarted' : `${node} was restarted`,
    });
  },
});

import { LimpetError } from '@limpet/core';
import { type Command, clientOptions, jsonFlag } from '../command-line/command.ts';
import { describeMove, runToCompletion } from '../command-line/long-running-command.ts';

export const scale: Command = {
  name: 'scale',
  usage: 'scale <n> [--json]',
  summary: 'changes the number of nodes while the cluster serves',
  about:
    'Added nodes get their share of the sessions. When scaling down, the nodes with the highest numbers are drained one at a time. The command returns when the sessions have moved.',
  words: [1, 1],
  wordName: 'a number of nodes',
  options: clientOptions,
  flags: [jsonFlag],
  examples: [
    ['limpet scale 6', 'adds n5 and n6 to a cluster of four'],
    ['limpet scale 3', 'n6, n5 and n4 hand their sessions over and end'],
  ],
  async run(call) {
    const [word = ''] = call.words;
    const nodes = /^[1-9]\d{0,2}$/.test(word) ? Number(word) : 0;
    if (nodes < 1 || nodes > 256) {
      throw new LimpetError('LIMPET_USAGE', { problem: `"${word}" is not a valid number of nodes: 1 to 256` });
    }
    return runToCompletion(call, {
      question: 'scale',
      body: { nodes },
      isDone: (status) =>
        status.settled &&
        // Nodes of other versions may run too, and those of a removed version may still be stopping.
        status.versions[0]?.nodes.length === nodes &&
        status.nodes.length === status.versions.reduce((sum, one) => sum + one.nodes.length, 0) &&
        status.nodes.every(({ id, mode, givenUp }) => mode === 'drain' || givenUp || status.ring.includes(id)),
      describe: (status) => `${status.ring.length} nodes in the ring · ${describeMove(status)}`,
      failure: (status) => {
        const failed = status.nodes.find(({ givenUp }) => givenUp);
        return failed === undefined ? null : `${failed.id} stays down: ${failed.reason}`;
      },
      done: `there are ${nodes} nodes`,
    });
  },
};

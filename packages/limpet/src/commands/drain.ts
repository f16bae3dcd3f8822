import { type Command, clientOptions, jsonFlag } from '../command-line/command.ts';
import { findUpstream, readTarget } from '../command-line/find-upstream.ts';
import { readFlag } from '../command-line/flag-values.ts';
import { describeLeaving, runToCompletion } from '../command-line/long-running-command.ts';
import { describeDrain } from '../output/format-pools.ts';
import { duration } from '../parsing/option-readers.ts';

const within = duration(0, 7 * 24 * 3_600_000);

export const drain: Command = {
  name: 'drain',
  usage: 'drain <node> [--within <time>] [--json]',
  summary: 'takes a node out without anybody noticing',
  about:
    'A node of an app takes no new sessions, its sessions go to the others, then it finishes its requests, closes its WebSockets (code 1001) over --drain-time and ends. No request fails and no session is lost. A program behind a pool cannot hand over what it has: it keeps its users and gets no others, until they have gone or --within is over; then whoever is left is sent elsewhere. Both stay out until `limpet undrain`, also when the cluster gets a new supervisor. The last one that serves is not drained.',
  words: [1, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [
    {
      flag: '--within',
      kind: 'value',
      placeholder: '<time>',
      means:
        'How long the users of a program behind a pool may stay. Default: 30m, as long as most sessions last unused.',
    },
    jsonFlag,
  ],
  examples: [
    ['limpet drain n2', 'with progress and the time left'],
    [
      'limpet drain shop/n2 --within 2h',
      'a Tomcat in the pool shop: whoever is still there after two hours has to move',
    ],
    ['limpet drain n2 --json', 'one JSON object when it is done'],
  ],
  async run(call) {
    const node = await readTarget(call);
    return runToCompletion(call, {
      question: 'drain',
      body: { node, withinMs: readFlag<number | null>(call, '--within', within, null) },
      isDone: (status) => {
        const upstream = findUpstream(status, node);
        if (upstream !== null) return upstream.mode === 'off';
        const { nodes, settled } = status;
        return settled && nodes.every(({ id, mode, pid }) => id !== node || (mode === 'drain' && pid === null));
      },
      describe: (status) => {
        const { drain: progress = null, users = 0 } = findUpstream(status, node) ?? {};
        return progress === null ? describeLeaving(status, node) : describeDrain(node, users, progress);
      },
      failure: (status) => {
        const mode = findUpstream(status, node)?.mode ?? status.nodes.find(({ id }) => id === node)?.mode;
        return mode === 'ready' || mode === 'serve' ? `${node} was taken back by somebody` : null;
      },
      done: (status) => (findUpstream(status, node) === null ? `${node} is drained and down` : `${node} is drained`),
    });
  },
};

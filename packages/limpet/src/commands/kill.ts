import { constants } from 'node:os';
import { didYouMean, parseNodeId } from '@limpet/core';
import type { DeathReport } from '@limpet/supervisor';
import { type Command, clientOptions, findRunDir, type Invocation, jsonFlag } from '../command-line/command.ts';
import { formatKill } from '../output/format-death.ts';

export const kill: Command = {
  name: 'kill',
  usage: 'kill <node> [--signal KILL]',
  summary: 'kills the worker of a node and reports the failover',
  about:
    'Sends a signal to the worker of a node and reports the failover: when the death was detected, the buddies were promoted, a probe request was served again and the takeover was complete, and how many sessions went to each node. The supervisor restarts the node.',
  words: [1, 1],
  wordName: 'a node',
  options: clientOptions,
  flags: [
    { flag: '--signal', kind: 'value', placeholder: '<name>', means: 'The signal: KILL (default), TERM, ABRT, …' },
    jsonFlag,
  ],
  examples: [
    ['limpet kill n2', 'kill -9 for the worker of n2'],
    ['limpet kill n2 --signal TERM --json', 'another signal; the figures as JSON'],
  ],
  async run(call) {
    const wrong = [...call.problems];
    const [word] = call.words;
    const node = word === undefined ? null : parseNodeId(word);
    if (word !== undefined && node === null) wrong.push(`"${word}" is not a node: nodes are called n1, n2, …`);
    const signal = readSignal(call, wrong);
    const runDir = await findRunDir({ ...call, problems: wrong });
    const { askCluster } = await import('@limpet/supervisor');
    call.screen.progress(`waiting for the failover and the restart of ${node}`);
    const report = (await askCluster(runDir, 'kill', { node, signal })) as DeathReport;
    if (call.flags.has('--json')) call.screen.out(JSON.stringify(report));
    else call.screen.lines(formatKill(report));
    return 0;
  },
};

/** Accepts `KILL`, `SIGKILL` and `kill` alike. */
function readSignal(call: Invocation, problems: string[]): string {
  const written = call.flags.get('--signal')?.[0] ?? 'KILL';
  const name = `SIG${written.toUpperCase().replace(/^SIG/, '')}`;
  const known = Object.keys(constants.signals);
  if (!known.includes(name)) problems.push(`--signal is ${written}, which is not a signal${didYouMean(name, known)}`);
  return name;
}

import { constants } from 'node:os';
import { clientCommand, connect, flag, type Invocation, jsonFlag, printResult } from '@limpet/cli-base/line/command';
import { readFlag } from '@limpet/cli-base/line/flag-values';
import { duration } from '@limpet/config';
import { didYouMean, parseNodeId } from '@limpet/core';
import { formatKill } from '../output/format-events.ts';
import { findJob, killJob } from '../steps/jobs.ts';

export const kill = clientCommand({
  name: 'kill',
  usage: 'kill <node>|<job> [--for <time>] [--signal KILL]',
  summary: 'kills the worker of a node and reports the failover',
  about:
    "Sends a signal to a node's worker process and reports the failover. The report shows when the death was detected, when the buddies (the nodes that take over its sessions) were promoted, when its users were served again, and when the takeover was complete. It also shows how many sessions went to each node. The supervisor then restarts the node, unless --for keeps it down. On a busy site the takeover may finish after this report; the dashboard shows when. For a job, the command kills all processes of the current run.",
  words: [1, 1],
  wordName: 'a node or a job',
  flags: [
    flag(
      '--for <time>',
      'Keeps the node down for this long, so that you can watch its buddies serve. limpet restart <node> ends the wait.',
    ),
    flag('--signal <name>', 'The signal: KILL (default), TERM, ABRT, …'),
    jsonFlag,
  ],
  examples: [
    ['limpet kill n2', 'kill -9 for the worker of n2'],
    ['limpet kill n2 --for 30s', 'the same, and n2 stays down for half a minute'],
    ['limpet kill n2 --signal HUP --json', 'another signal; the figures as JSON'],
    ['limpet kill report', 'aborts the run of a job that hangs'],
  ],
  async run(call) {
    const wrong = [...call.problems];
    const signal = readSignal(call, wrong);
    const job = wrong.length === 0 ? await findJob(call) : null;
    if (job !== null) return killJob(call, job, signal);
    const [word] = call.words;
    const node = word === undefined ? null : parseNodeId(word);
    if (word !== undefined && node === null) wrong.push(`"${word}" is not a node: nodes are called n1, n2, …`);
    const ask = await connect({ ...call, problems: wrong });
    const downMs = readFlag(call, '--for', duration(0, 24 * 3_600_000), 0);
    call.screen.progress(`waiting for the failover of ${node}`);
    const report = await ask('kill', { node, signal, downMs });
    return printResult(call, report, formatKill(report));
  },
});

/** Accepts `KILL`, `SIGKILL` and `kill` alike. */
function readSignal(call: Invocation, problems: string[]): string {
  const written = call.flags.get('--signal')?.[0] ?? 'KILL';
  const name = `SIG${written.toUpperCase().replace(/^SIG/, '')}`;
  const known = Object.keys(constants.signals);
  if (!known.includes(name)) problems.push(`--signal is ${written}, which is not a signal${didYouMean(name, known)}`);
  return name;
}

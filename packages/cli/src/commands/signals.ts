import { constants } from 'node:os';
import { clientCommand, connect, flag, type Invocation, jsonFlag, printResult } from '@limpet/cli-base/line/command';
import { readFlag, readNode } from '@limpet/cli-base/line/flag-values';
import { ago, formatAge } from '@limpet/cli-base/terminal/units';
import { duration } from '@limpet/config';
import { confirmMs, didYouMean, parseNodeId, withoutBuddyMs } from '@limpet/core';
import type { DeathReport, NodeStatus, Status } from '@limpet/supervisor';
import { formatKill } from '../output/format-events.ts';
import { findJob, killJob } from './jobs.ts';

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

export const pause = clientCommand({
  name: 'pause',
  usage: 'pause <node> [--json]',
  summary: "suspends a node's process (SIGSTOP)",
  about:
    'Simulates a hung node. The node keeps its sessions until the supervisor detects the hang, kills it and restarts it. Until then, you can continue the node with `limpet resume`. The supervisor never kills the only node.',
  words: [1, 1],
  wordName: 'a node',
  examples: [['limpet pause n2', 'a node that hangs']],
  async run(call) {
    const node = readNode(call);
    const ask = await connect(call);
    const before = await ask('status', null);
    const message = formatPause(node, before);
    await ask('pause', { node });
    return printResult(call, { node, done: 'pause', message }, [message]);
  },
});

export const resume = clientCommand({
  name: 'resume',
  usage: 'resume <node> [--json]',
  summary: 'continues a paused node (SIGCONT)',
  about:
    'Continues a node after `limpet pause`. If the supervisor has killed the node meanwhile, the command says when.',
  words: [1, 1],
  wordName: 'a node',
  examples: [['limpet resume n2', 'after limpet pause n2']],
  async run(call) {
    const node = readNode(call);
    const ask = await connect(call);
    const before = await ask('status', null);
    const message = formatResume(node, before);
    // The request fails for a node without a process, and its error does not say when the node died.
    if (before.nodes.some(({ id, pid }) => id === node && pid === null)) call.screen.err(message);
    await ask('resume', { node });
    return printResult(call, { node, done: 'resume', message }, [message]);
  },
});

interface PauseStatus extends Pick<Status, 'ring' | 'store'> {
  readonly nodes: readonly Pick<NodeStatus, 'id' | 'paused' | 'health' | 'incarnation'>[];
  readonly lastDeaths: readonly Pick<DeathReport, 'node' | 'incarnation' | 'at' | 'how'>[];
}

/** Says when the health monitor will kill the node. The status is that before the pause. */
export function formatPause(node: string, { nodes, ring, store }: PauseStatus): string {
  const paused = `${node} is paused`;
  const found = nodes.find(({ id }) => id === node);
  if (found?.paused) return `${paused} already`;
  if (found?.health === 'starting') return `${paused} during its start; it will be killed when --ready-timeout expires`;
  if (ring.every((id) => id === node))
    return `${paused}; it will not be killed, because no other node serves: requests wait for limpet resume ${node}`;
  if (nodes.some((other) => other.paused)) return `${paused}; no node is killed while several are paused`;
  const losesSessions = store === 'memory';
  const when = losesSessions
    ? `${formatAge(withoutBuddyMs)} and lose its sessions`
    : `${formatAge(confirmMs)} and restarted`;
  return `${paused}; it will be killed in about ${when}, unless you run limpet resume ${node}`;
}

/** The status is that before the resume. */
export function formatResume(node: string, { nodes, lastDeaths }: PauseStatus): string {
  const found = nodes.find(({ id }) => id === node);
  // A suspect node may have been stopped by a signal from elsewhere.
  if (found === undefined || found.paused || found.health === 'suspect') return `${node} is resumed`;
  const ended = found.health === 'dead' ? found.incarnation : found.incarnation - 1;
  const death = lastDeaths.find((one) => one.node === node && one.incarnation === ended);
  if (death === undefined) return `${node} is not paused`;
  const since = found.health === 'alive' ? ' and was restarted' : '';
  return `${node} is not paused: it died ${ago(death.at)} (${death.how})${since}`;
}

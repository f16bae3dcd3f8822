import { clientCommand, findRunDir, jsonFlag } from '@limpet/cli-base/line/command';
import { noTrialFlag, readNode } from '@limpet/cli-base/line/flag-values';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { adviseWord } from '@limpet/cli-base/line/other-spellings';
import { count } from '@limpet/cli-base/terminal/units';
import { verdicts } from '@limpet/core';
import { findUpgradeWarnings } from '@limpet/service';
import type { Status } from '@limpet/supervisor';
import { findJob, restartJob } from '../steps/jobs.ts';

export const restart = clientCommand({
  name: 'restart',
  usage: 'restart [<node>|<job>] [--json]',
  summary: 'restarts one node, or all in turn, while the site keeps serving',
  about:
    'Drains the node and starts it again. Running requests have --drain-time to finish. If you name no node, Limpet restarts all nodes one at a time, which loads any changed code. Each node waits until the previous one has its sessions back. If you started the app through a symlink such as current, a restart of all nodes follows that symlink again. If a node does not start, the command stops there and fails, and the other nodes keep running. If there is only one node, Limpet stops it only after the app has passed a trial (a startup check). After a restart of all nodes, the jobs get the new code too.',
  words: [0, 1],
  wordName: 'a node or a job',
  flags: [noTrialFlag, jsonFlag],
  examples: [
    ['limpet restart n2', 'one node'],
    ['limpet restart j1', 'restarts a job, or runs a scheduled job now, replacing any overdue run'],
    ['limpet restart', 'restarts all nodes, after you have changed the app'],
  ],
  async run(call) {
    const advice = adviseWord('restart', call.words[0] ?? '').slice(1);
    const job = await findJob(call, advice && `.${advice}`);
    if (job !== null) return restartJob(call, job);
    const isRolling = call.words.length === 0;
    const node = isRolling ? null : readNode(call, advice);
    if (!call.flags.has('--json')) call.screen.lines(await findUpgradeWarnings(await findRunDir(call)));
    return runToCompletion(call, {
      question: 'restart',
      endsWorkers: true,
      body: { ...(node !== null && { node }), skipsTrial: call.flags.has(noTrialFlag.flag) },
      ...verdicts.restart(node),
      describe: (status) => `${describeRestarting(node, status)} · ${describeMove(status)}`,
      done: (status) => describeRestarted(node, status),
    });
  },
});

function describeRestarting(node: string | null, { restarts }: Status): string {
  if (node !== null) return `restarting ${node}`;
  return restarts.length > 0 ? `${count(restarts.length, 'node')} left to restart` : 'restarting the last node';
}

/** Names the file, because after a deploy it may not be the one that the owner has just edited. */
function describeRestarted(node: string | null, { nodes, versions, appFile }: Status): string {
  const only = node ?? (nodes.length === 1 ? nodes[0]?.id : undefined);
  const done = only === undefined ? 'all nodes were restarted' : `${only} was restarted`;
  return appFile === null
    ? done
    : `${done}; ${versions.length > 1 ? 'the main version' : 'the app'} runs from ${appFile}`;
}

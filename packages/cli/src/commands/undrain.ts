import { clientCommand } from '@limpet/cli-base/line/command';
import { findUpstream, readTarget } from '@limpet/cli-base/line/flag-values';
import { describeMove, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { verdicts } from '@limpet/core';
import { findJob, undrainJob } from '../steps/jobs.ts';

export const undrain = clientCommand({
  name: 'undrain',
  usage: 'undrain <node>|<job> [--json]',
  summary: 'returns a drained node to service, or cancels its drain',
  about:
    'Starts a drained node, or cancels a drain in progress. The command returns when the node is in service and has its share of the sessions. A drained upstream gets new users again, and a drained job runs again.',
  words: [1, 1],
  wordName: 'a node or a job',
  examples: [['limpet undrain n2', 'after limpet drain n2']],
  async run(call) {
    const job = await findJob(call);
    if (job !== null) return undrainJob(call, job);
    const node = await readTarget(call);
    return runToCompletion(call, {
      question: 'undrain',
      body: { node },
      isDone: (status) => findUpstream(status, node)?.mode === 'serve' || verdicts.undrain(node).isDone(status),
      describe: describeMove,
      failure: (status) => (findUpstream(status, node) === null ? verdicts.undrain(node).failure(status) : null),
      done: `${node} is back in service`,
    });
  },
});

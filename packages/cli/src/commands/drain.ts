import { clientCommand, flag, jsonFlag } from '@limpet/cli-base/line/command';
import { findUpstream, readFlag, readTarget } from '@limpet/cli-base/line/flag-values';
import { describeLeaving, runToCompletion } from '@limpet/cli-base/line/long-running-command';
import { duration } from '@limpet/config';
import { verdicts } from '@limpet/core';
import { describeDrain } from '../output/format-pools.ts';
import { drainJob, findJob } from '../steps/jobs.ts';

const within = duration(0, 7 * 24 * 3_600_000);

export const drain = clientCommand({
  name: 'drain',
  usage: 'drain <node>|<job> [--within <time>] [--json]',
  summary: 'takes a node out of service without failing a request',
  about:
    'A drained node hands its sessions to the other nodes. It gets --drain-time to finish its requests and close its WebSockets, and then exits. An upstream cannot hand over sessions, so it stops getting new users and keeps its current ones until they leave. When --within expires, any remaining users go to other upstreams. Nodes and upstreams stay out of service until `limpet undrain`, but a node also returns when you stop and start the cluster. You cannot drain the last node or upstream that is serving. A drained job stays off across deploys and reboots, and a scheduled run that is in progress finishes first.',
  words: [1, 1],
  wordName: 'a node or a job',
  flags: [
    flag('--within <time>', 'How long users may stay on a draining upstream. Default: 30m, the usual session timeout.'),
    jsonFlag,
  ],
  examples: [
    ['limpet drain n2', 'drains n2, and shows the progress and the time left'],
    ['limpet drain shop/n2 --within 2h', 'drains an upstream of the pool shop; remaining users move after two hours'],
    ['limpet drain n2 --json', 'prints one JSON object when the drain is done'],
    ['limpet drain worker', 'stops the job called worker'],
  ],
  async run(call) {
    const job = await findJob(call);
    if (job !== null) return drainJob(call, job);
    const node = await readTarget(call);
    return runToCompletion(call, {
      question: 'drain',
      endsWorkers: !node.includes('/'),
      body: { node, withinMs: readFlag<number | null>(call, '--within', within, null) },
      isDone: (status) => {
        const upstream = findUpstream(status, node);
        return upstream === null ? verdicts.drain(node).isDone(status) : upstream.mode === 'off';
      },
      describe: (status) => {
        const { drain: progress = null, users = 0 } = findUpstream(status, node) ?? {};
        return progress === null ? describeLeaving(status, node) : describeDrain(node, users, progress);
      },
      failure: (status) => {
        const upstream = findUpstream(status, node);
        if (upstream === null) return verdicts.drain(node).failure(status);
        return upstream.mode === 'serve' ? `another command has cancelled the drain of ${node}` : null;
      },
      done: (status) => (findUpstream(status, node) === null ? `${node} is drained and down` : `${node} is drained`),
    });
  },
});

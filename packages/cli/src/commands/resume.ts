import { clientCommand, connect, printResult } from '@limpet/cli-base/line/command';
import { readNode } from '@limpet/cli-base/line/flag-values';
import { ago } from '@limpet/cli-base/terminal/units';
import type { PauseStatus } from './pause.ts';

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

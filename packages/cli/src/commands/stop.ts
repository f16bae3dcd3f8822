import { clientCommand, findRunDir, type Invocation } from '@limpet/cli-base/line/command';
import { count } from '@limpet/cli-base/terminal/units';
import { LimpetError } from '@limpet/core';
import type { ClusterEvent, SaveOutcome } from '@limpet/supervisor';
import { formatPersistence, formatSavedIn } from '../output/format-events.ts';

export const stop = clientCommand({
  name: 'stop',
  usage: 'stop [options]',
  summary: 'stops the cluster from another terminal',
  about:
    'The cluster finishes its running requests within its --stop-timeout, saves its sessions and exits. With --server-names, it keeps accepting new requests until its jobs have exited and no request is running. The command returns when all processes have exited, with exit code 1 if sessions could not be saved. If the supervisor is gone, the command stops the remaining processes and saves the sessions from the session log.',
  examples: [
    ['limpet stop', 'the cluster started in this folder'],
    ['limpet stop --run-dir /var/run/shop', 'another one'],
  ],
  async run(call) {
    const runDir = await findRunDir(call);
    const { askCluster, stopOrphans } = await import('@limpet/supervisor');
    let orphans: readonly { readonly name: string; readonly pid: number }[] = [];
    let saved: SaveOutcome | null = null;
    let cut = 0;
    try {
      call.screen.progress('finishing requests and saving sessions');
      // `stop` itself reports a failure.
      askCluster(runDir, 'stop-notice', null).then(
        (notice) => notice && call.screen.err(`limpet: ${notice}`),
        () => {},
      );
      // A cluster of another contract gives no answer.
      const result = await askCluster(runDir, 'stop', null);
      if (result !== null) ({ saved, cut } = result);
      if (result?.warning) call.screen.err(`limpet: ${result.warning}`);
    } catch (error) {
      const isGone = error instanceof LimpetError && ['LIMPET_NO_CLUSTER', 'LIMPET_UNSUPERVISED'].includes(error.code);
      if (!isGone) throw error;
      const printEvent = (event: ClusterEvent) =>
        call.screen.err(`limpet: ${event.kind === 'warning' ? event.message : formatPersistence(event)}`);
      ({ orphans, saved } = await stopOrphans(runDir, printEvent));
      if (orphans.length === 0 && saved !== null) printEvent({ kind: 'sessions-saved', ...saved });
      if (orphans.length === 0) throw error;
    }
    return report(call, orphans, saved, cut);
  },
});

/** Prints the outcome and returns the exit code. */
function report(
  { flags, screen }: Invocation,
  orphans: readonly { readonly name: string }[],
  saved: SaveOutcome | null,
  cut: number,
): 0 | 1 {
  const { unsaved = 0, why = null, keptIn } = saved ?? {};
  const hasFailed = unsaved > 0 || keptIn !== undefined;
  if (flags.has('--json'))
    screen.out(JSON.stringify({ stopped: true, orphans, unsaved, why, keptIn, ...(cut > 0 && { cut }) }));
  else {
    screen.out(orphans.length === 0 ? 'stopped' : formatOrphans(orphans));
    const what = unsaved === 0 ? 'the sessions' : count(unsaved, 'session');
    const lost = keptIn === undefined ? ` and ${unsaved === 1 ? 'is' : 'are'} lost` : '';
    if (hasFailed) screen.err(`limpet: ${what} could not be saved${lost}: ${why}${formatSavedIn(keptIn)}`);
  }
  return hasFailed ? 1 : 0;
}

const formatOrphans = (orphans: readonly { readonly name: string }[]): string =>
  `the supervisor was gone; stopped its remaining processes: ${orphans.map(({ name }) => name).join(', ')}`;

import { formatError, type Screen } from '@limpet/cli-base/terminal/screen';
import type { LogLevel } from '@limpet/core';
import { type ClusterLog, formatEvent, levelOf, type StartFacts } from './cluster-log.ts';

const plain: Pick<Screen, 'paint' | 'columns'> = { paint: (_, text) => text, columns: () => Number.POSITIVE_INFINITY };

/** Also gives Limpet's own lines to `write`, as readable text, for `limpet logs`. The other processes write their files themselves. */
export function withLogFile(
  log: ClusterLog,
  facts: StartFacts,
  write: (level: LogLevel, text: string) => void,
): ClusterLog {
  // Until the first event, the run directory may be missing, or belong to another cluster.
  let waiting: [LogLevel, string][] | null = [];
  const add = (level: LogLevel, text: string): void => void (waiting?.push([level, text]) ?? write(level, text));
  return {
    event(event) {
      log.event(event);
      if (event.kind === 'output') return;
      for (const [level, text] of waiting ?? []) write(level, text);
      waiting = null;
      // The full report may take seconds, so a death also gets a line at its own time.
      if (event.kind === 'died') add(levelOf(event), `${event.report.node} died (${event.report.how})`);
      for (const line of formatEvent(event, plain, facts, performance.now())) add(levelOf(event), line);
    },
    info(message) {
      log.info(message);
      add('info', message);
    },
    fail(error) {
      log.fail(error);
      add('error', formatError(error, plain));
    },
    flush: () => log.flush(),
  };
}

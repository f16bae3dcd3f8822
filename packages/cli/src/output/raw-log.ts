import { runsApp } from '@limpet/cli-base/terminal/log-entries';
import type { ClusterLog } from './cluster-log.ts';
import type { LineWriter } from './line-writer.ts';

/** How a worker begins what it says itself. */
const ownPrefix = 'limpet: ';

/** Writes the lines of the app's nodes and jobs as they were written, and leaves all other lines to `log`: `--log raw`. */
export function withRawOutput(log: ClusterLog, writer: Pick<LineWriter, 'write'>): ClusterLog {
  return {
    ...log,
    event(event) {
      const isApp = event.kind === 'output' && runsApp(event.node) && !event.line.startsWith(ownPrefix);
      if (isApp) writer.write(`${event.line}\n`);
      else log.event(event);
      if (event.kind === 'starting')
        log.info("the app's standard output and standard error both appear in this output");
    },
  };
}

import type { LogLevel } from '@limpet/core';
import type { ClusterEvent } from '@limpet/supervisor';
import type { ClusterLog } from './cluster-log.ts';

const levels: { readonly [kind in ClusterEvent['kind']]?: LogLevel } = {
  died: 'warn',
  death: 'warn',
  'start-failed': 'warn',
  'node-failed': 'error',
  'all-failed': 'error',
  'balancer-died': 'warn',
  health: 'warn',
  'sessions-set-aside': 'warn',
  warning: 'warn',
};

export function levelOf(event: ClusterEvent): LogLevel {
  if (event.kind === 'adopted' && event.differences.length > 0) return 'warn';
  if (event.kind === 'sessions-saved' && event.unsaved > 0) return 'warn';
  if (event.kind === 'upstream' && (event.change === 'down' || event.change === 'ejected')) return 'warn';
  return levels[event.kind] ?? 'info';
}

const order: readonly LogLevel[] = ['debug', 'info', 'warn', 'error'];

/** Drops events below `level`, which a reload can change. The app's output is never filtered. */
export function filterByLevel(log: ClusterLog, level: LogLevel): ClusterLog {
  let least = order.indexOf(level);
  const isSaid = (what: LogLevel): boolean => order.indexOf(what) >= least;
  return {
    event: (event) => {
      const changed = event.kind === 'reloaded' && event.differences.find(({ option }) => option === 'logLevel');
      if (changed) least = order.indexOf(changed.given as LogLevel);
      if (event.kind === 'output' || isSaid(levelOf(event))) log.event(event);
    },
    note: (message) => {
      if (isSaid('info')) log.note(message);
    },
    fail: (error) => log.fail(error),
    flush: () => log.flush(),
  };
}

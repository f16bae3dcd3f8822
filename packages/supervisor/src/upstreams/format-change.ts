import { unreachable } from '@limpet/core';
import type { ClusterEvent } from '../events/events.ts';
import type { HealthChange } from './pool-watch.ts';

export function describeChange(pool: string, change: HealthChange): ClusterEvent {
  const { kind, upstream } = change;
  return { kind: 'upstream', pool, upstream, change: kind, message: messageOf(change) };
}

function messageOf(change: HealthChange): string {
  const { upstream } = change;
  switch (change.kind) {
    case 'up':
      return `${upstream} is up again`;
    case 'down':
      return `${upstream} is down: ${change.why}`;
    case 'ejected':
      return `${upstream} gets no new users for ${formatSpan(change.forMs)}: ${change.why}`;
    case 'readmitted':
      return `${upstream} gets new users again`;
    default:
      return unreachable(change);
  }
}

/** `90 s`, `30 min`: the larger unit where it is a whole number. */
export const formatSpan = (ms: number): string =>
  ms >= 60_000 && ms % 60_000 === 0 ? `${ms / 60_000} min` : `${Math.round(ms / 1_000)} s`;

import type { LiveState } from './stream.ts';

/**
 * Whether `next` is worth drawing now. Snapshots come twice a second; while nothing happens the figures are drawn once a
 * second, with the charts, which is calmer to look at and halves what an open page costs.
 */
export function needsRedraw(shown: LiveState | null, next: LiveState): boolean {
  if (shown === null || shown.link !== next.link || shown.happenings !== next.happenings) return true;
  return shown.points !== next.points || !isCalm(shown) || !isCalm(next);
}

function isCalm({ snapshot }: LiveState): boolean {
  if (snapshot === null) return false;
  const { settled, moving, nodes } = snapshot.status;
  return settled && moving === null && nodes.every(({ health }) => health === 'alive');
}

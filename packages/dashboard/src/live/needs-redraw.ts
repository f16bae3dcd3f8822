import type { LiveState } from './stream.ts';

/** Snapshots arrive twice a second. A calm cluster is drawn only once a second, with the charts, which halves the page's CPU use. */
export function needsRedraw(shown: LiveState | null, next: LiveState): boolean {
  if (shown === null || shown.link !== next.link || shown.happenings !== next.happenings) return true;
  return shown.isSignedIn !== next.isSignedIn || shown.points !== next.points || !isCalm(shown) || !isCalm(next);
}

function isCalm({ snapshot }: LiveState): boolean {
  if (snapshot === null) return false;
  const { settled, moving, nodes } = snapshot.status;
  return settled && moving === null && nodes.every(({ health }) => health === 'alive');
}

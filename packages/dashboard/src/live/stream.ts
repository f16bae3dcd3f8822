import type { Happening, History, HistoryPoint, Snapshot, Timeline } from '@limpet/supervisor';
import { apiGet } from './api.ts';
import { withDeath } from './death.ts';

export interface LiveState {
  readonly link: 'connecting' | 'live' | 'lost';
  readonly snapshot: Snapshot | null;
  /** The oldest first. */
  readonly happenings: readonly Happening[];
  /** The last ten minutes for the charts, a point a second. */
  readonly points: readonly HistoryPoint[];
}

/** Snapshots arrive twice a second, so this much silence means a dead connection, even if the browser reports it as open. */
const silentMs = 4_000;
const retryMs = 1_000;
const happeningsMax = 500;
const pointsMax = 600;
const pointMs = 1_000;

/** Subscribes to the cluster's event stream, and reconnects whenever it ends. */
export function follow(changed: (live: LiveState) => void): void {
  let live: LiveState = { link: 'connecting', snapshot: null, happenings: [], points: [] };
  let source: EventSource | null = null;
  let silence = 0;
  const set = (part: Partial<LiveState>): void => {
    live = { ...live, ...part };
    changed(live);
  };

  const connect = (): void => {
    const own = new EventSource('/api/events');
    source = own;
    own.addEventListener('snapshot', (event) => {
      clearTimeout(silence);
      silence = window.setTimeout(again, silentMs);
      const snapshot: Snapshot = JSON.parse(event.data);
      set({ link: 'live', snapshot, points: withPoint(live.points, snapshot) });
    });
    own.addEventListener('happening', (event) => {
      const happening: Happening = JSON.parse(event.data);
      const known = live.happenings.filter(({ id }) => id !== happening.id);
      const { report } = happening;
      const snapshot = live.snapshot && report ? withDeath(live.snapshot, report) : live.snapshot;
      set({ snapshot, happenings: [...known, happening].slice(-happeningsMax) });
    });
    // Reload the history: events may have been missed, and a new supervisor restarts their numbering.
    own.addEventListener('open', async () => {
      const [past, history] = await Promise.all([apiGet<Timeline>('/api/timeline'), apiGet<History>('/api/history')]);
      if (source !== own) return;
      if (past.ok) set({ happenings: past.body.happenings.slice(-happeningsMax) });
      if (history.ok) set({ points: history.body.points.slice(-pointsMax) });
    });
    own.addEventListener('error', again);
  };

  /** The browser's own reconnect gives up after a response such as 503, and otherwise waits three seconds. */
  const again = (): void => {
    clearTimeout(silence);
    source?.close();
    source = null;
    if (live.link === 'live') set({ link: 'lost' });
    silence = window.setTimeout(connect, retryMs);
  };

  changed(live);
  connect();
}

function withPoint(points: readonly HistoryPoint[], { at, nodes }: Snapshot): readonly HistoryPoint[] {
  const last = points.at(-1);
  return last !== undefined && at - last.at < pointMs * 0.9 ? points : [...points, { at, nodes }].slice(-pointsMax);
}

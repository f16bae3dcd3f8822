import type { Happening, History, HistoryPoint, Snapshot, Timeline } from '@limpet/supervisor';
import { apiGet } from './api.ts';
import { withDeath } from './death.ts';

/** What the page knows of the cluster, and since when. */
export interface LiveState {
  readonly link: 'connecting' | 'live' | 'lost';
  readonly snapshot: Snapshot | null;
  /** The oldest first. */
  readonly happenings: readonly Happening[];
  /** The last ten minutes for the charts, a point a second. */
  readonly points: readonly HistoryPoint[];
}

/** Snapshots come twice a second: after so long without any the connection is dead, whatever the browser thinks of it. */
const silentMs = 4_000;
const retryMs = 1_000;
const happeningsMax = 500;
const pointsMax = 600;
const pointMs = 1_000;

/** Follows the cluster for as long as the page is open, and connects again whenever that ends. */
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
    // What happened while nobody listened. Also after a new supervisor, whose numbers begin anew.
    own.addEventListener('open', async () => {
      const [past, history] = await Promise.all([apiGet<Timeline>('/api/timeline'), apiGet<History>('/api/history')]);
      if (source !== own) return;
      if (past.ok) set({ happenings: past.body.happenings.slice(-happeningsMax) });
      if (history.ok) set({ points: history.body.points.slice(-pointsMax) });
    });
    own.addEventListener('error', again);
  };

  /** Not left to the browser, which gives up after an answer such as 503, and waits three seconds otherwise. */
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

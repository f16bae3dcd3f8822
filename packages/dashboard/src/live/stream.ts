import { withHappening } from '@limpet/core/shown-status';
import type { DeathReport, Happening, History, HistoryPoint, Snapshot, Timeline } from '@limpet/supervisor';
import { apiGet, authorizationOf, checkToken, dropRefusedToken, markTokenAccepted, token, watchToken } from './api.ts';

export interface LiveState {
  readonly link: 'connecting' | 'live' | 'lost';
  readonly isSignedIn: boolean;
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
export function subscribe(changed: (live: LiveState) => void): void {
  let live: LiveState = { link: 'connecting', isSignedIn: false, snapshot: null, happenings: [], points: [] };
  let connection = new AbortController();
  let timer = 0;
  /** The events of this connection. Those of an earlier one may be from another run of the cluster. */
  let streamed: readonly Happening[] = [];
  const set = (part: Partial<LiveState>): void => {
    live = { ...live, ...part };
    changed(live);
  };
  const schedule = (next: () => void, ms: number): void => {
    clearTimeout(timer);
    timer = window.setTimeout(next, ms);
  };

  const onEvent = (event: string, data: string): void => {
    schedule(retry, silentMs);
    if (event === 'snapshot') {
      const snapshot: Snapshot = JSON.parse(data);
      // A change of the token opens a new connection, so the current token is the one of this snapshot.
      if (token() !== null) markTokenAccepted(snapshot.status);
      set({ link: 'live', isSignedIn: token() !== null, snapshot, points: withPoint(live.points, snapshot) });
    } else if (event === 'happening') {
      const happening: Happening = JSON.parse(data);
      const { report } = happening;
      streamed = withHappening(streamed, happening).slice(-happeningsMax);
      const snapshot = live.snapshot && report ? withDeath(live.snapshot, report) : live.snapshot;
      set({ snapshot, happenings: withHappening(live.happenings, happening).slice(-happeningsMax) });
    }
  };

  /** Events may have been missed while there was no connection. */
  const loadPast = async (signal: AbortSignal): Promise<void> => {
    const [past, history] = await Promise.all([apiGet<Timeline>('/api/timeline'), apiGet<History>('/api/history')]);
    if (signal.aborted) return;
    if (history.ok) set({ points: history.body.points.slice(-pointsMax) });
    if (!past.ok) return;
    const { happenings } = past.body;
    const newer = streamed.filter(({ id }) => id > (happenings.at(-1)?.id ?? 0));
    set({ happenings: newer.reduce(withHappening, happenings).slice(-happeningsMax) });
  };

  const connect = async (): Promise<void> => {
    connection.abort();
    connection = new AbortController();
    const { signal } = connection;
    streamed = [];
    schedule(retry, silentMs);
    const response = (await checkToken())
      ? await fetch('/api/events', { headers: authorizationOf(token()), signal }).catch(() => null)
      : null;
    if (response?.status === 401) dropRefusedToken();
    if (response?.ok && response.body !== null) {
      void loadPast(signal);
      // The microtask keeps errors of the page out of this catch, which is for a broken connection.
      await readEvents(response.body, (event, data) => queueMicrotask(() => onEvent(event, data))).catch(() => {});
    }
    if (!signal.aborted) retry();
  };

  const retry = (): void => {
    connection.abort();
    if (live.link === 'live') set({ link: 'lost' });
    schedule(connect, retryMs);
  };

  watchToken(connect);
  changed(live);
  void connect();
}

function withPoint(
  points: readonly HistoryPoint[],
  { at, nodes, upstreams, total }: Snapshot,
): readonly HistoryPoint[] {
  const last = points.at(-1);
  return last !== undefined && at - last.at < pointMs * 0.9
    ? points
    : [...points, { at, nodes, upstreams, total }].slice(-pointsMax);
}

/** Parses the admin port's server-sent events until the stream ends. `EventSource` is not used, because it cannot send the token. */
export async function readEvents(
  body: ReadableStream<Uint8Array>,
  onEvent: (event: string, data: string) => void,
): Promise<void> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const frames = (rest + decoder.decode(chunk.value, { stream: true })).split('\n\n');
    rest = frames.pop() ?? '';
    for (const frame of frames) {
      const [, event, data] = /event: (\w+)\ndata: (.*)/s.exec(frame) ?? [];
      if (event !== undefined && data !== undefined) onEvent(event, data);
    }
  }
}

/** Applies a death report at once. The next snapshot can come half a second later, which is too late to show the failover. */
export function withDeath(snapshot: Snapshot, report: DeathReport): Snapshot {
  const { status, pairs } = snapshot;
  const isKnown = status.lastDeaths.some(({ node, at }) => node === report.node && at === report.at);
  if (isKnown || report.complete) return snapshot;
  const nodes = status.nodes.map((node) =>
    node.id === report.node
      ? { ...node, health: 'dead' as const, pid: null, uptimeMs: null, sessions: { primary: 0, buddy: 0 }, inFlight: 0 }
      : node,
  );
  return {
    ...snapshot,
    status: {
      ...status,
      nodes,
      view: report.view,
      settled: false,
      lastDeaths: [...status.lastDeaths, report],
      ring: status.ring.filter((id) => id !== report.node),
    },
    pairs: pairs.filter(({ primary, buddy }) => primary !== report.node && buddy !== report.node),
  };
}

/** Snapshots arrive twice a second. A calm cluster is drawn only once a second, with the charts, which halves the page's CPU use. */
export function needsRedraw(shown: LiveState | null, next: LiveState): boolean {
  if (shown === null || shown.link !== next.link || shown.happenings !== next.happenings) return true;
  return shown.isSignedIn !== next.isSignedIn || shown.points !== next.points || !isCalm(shown) || !isCalm(next);
}

function isCalm({ snapshot }: LiveState): boolean {
  if (snapshot === null) return false;
  const { settled, moving, nodes, stopping } = snapshot.status;
  return settled && !stopping && moving === null && nodes.every(({ health, paused }) => health === 'alive' && !paused);
}

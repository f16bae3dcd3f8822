import { InputTimeout } from '@limpet/system';
import type { HttpListener } from './listener/http-listener.ts';
import type { BalancerContext } from './proxy/route-request.ts';
import type { NodeConnectionTable } from './upstream/upstream-connections.ts';

/** How long an idle client may take to use its connection once more while stopping, before it is closed. */
const idleGraceMs = 500;
/**
 * That time begins again whenever a connection ends, up to this limit. A proxy in front uses up its pool one request at a time, and would
 * fail a request that meets the close of an idle connection. A new TLS client gets all of it, because one step of its handshake can take a
 * second on a mobile link.
 */
const idleGraceMsMax = 2_000;
/** At a stop the workers close their WebSockets. The close frames and the clients' replies have this long to pass. */
const webSocketCloseMs = 2_000;
const stopCheckMs = 20;

/** What a balancer has to finish before it ends. */
export interface BalancerWork {
  /** Null if it does not listen yet. */
  readonly listener: HttpListener | null;
  readonly upstreams: NodeConnectionTable;
  readonly context: BalancerContext;
}

/** The requests at nodes and upstreams, also those whose clients have left. */
const countInFlight = ({ upstreams, context }: BalancerWork): number =>
  upstreams.inFlightTotal - upstreams.tunnelsTotal + context.pools.inFlight;

/** The requests for which a stop would have to wait now. WebSockets, event streams and the polls of socket.io are not among them. */
export function countRunning(work: BalancerWork): number {
  const { listener, context } = work;
  const open = Math.max(countInFlight(work), listener?.openResponses ?? 0);
  const running = open - context.eventStreams.size - context.polls.size;
  // Asked last, because it reads the kernel's table of all sockets.
  return running > 0 ? running : (listener?.countDownloads() ?? 0);
}

/** For `--sleep-after`. A connection counts even if it has sent nothing, because its request may be on the way. */
export function readIdleness(work: BalancerWork): { readonly ms: number; readonly connections: number } {
  const { listener, upstreams, context } = work;
  const isUsed = upstreams.inFlightTotal + context.pools.inFlight + (listener?.openResponses ?? 0) > 0;
  return { ms: isUsed ? 0 : performance.now() - context.traffic.lastEndMs, connections: listener?.allConnections ?? 0 };
}

/**
 * Closes the ports, and lets the running requests finish within `graceMs`. `onDone` gets the number of those that have not. `cutsPolls`:
 * the polls of socket.io are cut, as event streams are.
 */
export function finishRequests(
  work: BalancerWork,
  graceMs: number,
  cutsPolls: boolean,
  onDone: (unfinished: number) => void,
): void {
  const { listener, upstreams, context } = work;
  let isEmpty = listener === null;
  listener?.refuseNew(() => {
    isEmpty = true;
  });
  const startedAt = performance.now();
  let connections = 0;
  // Counted in checks, because a request that arrives during a stall of this process is still unread after it.
  let quietMs = 0;
  let isGraceOver = false;
  const timer = new InputTimeout(() => {
    const passedMs = performance.now() - startedAt;
    const open = listener?.connections ?? 0;
    quietMs = open === connections && !listener?.hasNewTlsClient ? quietMs + stopCheckMs : 0;
    connections = open;
    isGraceOver ||=
      isEmpty || (open === 0 ? passedMs : quietMs) >= idleGraceMs || passedMs >= Math.min(idleGraceMsMax, graceMs / 2);
    if (isGraceOver) listener?.closeIdle();
    for (const response of [...context.eventStreams, ...(cutsPolls ? context.polls : [])]) response.cut();
    const inFlight = countInFlight(work);
    const isIdle = inFlight <= 0 && listener?.hasResponded !== false && isGraceOver;
    const awaitsCloses = upstreams.tunnelsTotal > 0 && passedMs < webSocketCloseMs;
    if ((!isIdle || awaitsCloses) && passedMs < graceMs) return timer.refresh();
    onDone(isIdle ? 0 : Math.max(1, inFlight, context.responses.count));
  }, stopCheckMs);
}

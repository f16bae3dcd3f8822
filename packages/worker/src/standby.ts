import type { RunningRequest } from './admission/running-requests.ts';
import type { AppRequestHandler } from './admission/worker-request.ts';
import type { ControlClient } from './control/control-client.ts';
import type { ExtraPorts } from './listen/extra-ports.ts';
import { isEventStream, isGet, isSocketLike, serveUntilLull } from './lull.ts';

/** The app has decided what it responds, and the rest depends on how fast the client reads. */
const isDownload = (run: RunningRequest): boolean =>
  run.response !== null && (run.response.writableEnded || (isGet(run) && run.response.headersSent));

const isExempt = (run: RunningRequest): boolean => isSocketLike(run) || isDownload(run);

/**
 * Carries out `close-sockets`, so that the clients reconnect to the new version. A rollback may bring the users back: new sockets stay
 * open, and `serve` cancels the closes that are still to come.
 */
function closeSocketsOnRequest(control: ControlClient, { options: { webSockets, running } }: AppRequestHandler): void {
  let streamTimer: NodeJS.Timeout | undefined;
  control.onMessage((message) => {
    if (message.kind === 'close-sockets') {
      webSockets.planCloses(message.spreadMs);
      const streams = running.open().filter(isEventStream);
      // A stream may end by itself, and its client would ask for all of it again. So each gets the whole time, as in a drain.
      clearTimeout(streamTimer);
      streamTimer = setTimeout(() => {
        for (const run of streams) if (!run.isLingering) run.response?.destroy();
      }, message.spreadMs).unref();
    } else if (message.kind === 'serve') {
      webSockets.cancelCloses();
      clearTimeout(streamTimer);
    }
  });
}

/** A worker that stands by keeps new requests waiting, until a view replaces it, `serve` arrives or the time is up. */
interface Standby {
  readonly timer: NodeJS.Timeout;
  readonly unsubscribe: () => void;
  readonly releaseRequests: () => void;
}

/**
 * Carries out `stand-by`: the worker comes to a point at which its app serves nobody, so that another worker can serve all users from then
 * on. Downloads go on. The app's other ports change over in the same step.
 */
export function standByOnRequest(control: ControlClient, handler: AppRequestHandler, ports: ExtraPorts): void {
  const { node, views, webSockets } = handler.options;
  const isReplaced = (): boolean => views.current?.ring.includes(node) !== true;
  let standby: Standby | null = null;

  async function standBy(sequence: number, graceMs: number): Promise<void> {
    // A GET that outlasts a hold is probably a long poll, which its client would repeat for ever.
    const { remaining, release } = await serveUntilLull(handler, performance.now() + graceMs, isExempt, isGet);
    for (const run of remaining) if (isSocketLike(run)) run.response?.destroy();
    await webSockets.closeAll(0);
    endStandby();
    ports.close();
    // The supervisor may have died.
    const timer = setTimeout(endStandby, handler.holdMs);
    const unsubscribe = views.subscribe(() => isReplaced() && endStandby());
    standby = { timer, unsubscribe, releaseRequests: release };
    const running = remaining.filter((run) => !run.isLingering && !isExempt(run) && !isGet(run)).length;
    control.send({ kind: 'standing-by', sequence, running });
    if (isReplaced()) endStandby();
  }

  /** The requests that have waited go to the other worker if that has replaced this one, and are served here otherwise. */
  function endStandby(): void {
    if (standby === null) return;
    const { timer, unsubscribe, releaseRequests } = standby;
    standby = null;
    clearTimeout(timer);
    unsubscribe();
    if (isReplaced()) ports.endConnections();
    else ports.open();
    webSockets.acceptAgain();
    releaseRequests();
  }

  // The worker that this one replaces has freed its ports before the view.
  let wasInRing = false;
  views.subscribe(() => {
    if (!wasInRing && !isReplaced()) ports.open();
    wasInRing = !isReplaced();
  });

  control.onMessage((message) => {
    if (message.kind === 'stand-by') void standBy(message.sequence, message.graceMs);
    else if (message.kind === 'serve') endStandby();
  });
  closeSocketsOnRequest(control, handler);
}

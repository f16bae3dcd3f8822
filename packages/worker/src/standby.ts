import type { RunningRequest } from './admission/admission.ts';
import type { AppRequestHandler } from './admission/worker-request.ts';
import type { ControlClient } from './control/control-client.ts';
import { isEventStream, serveUntilLull } from './lull.ts';

const isGet = ({ response }: RunningRequest): boolean => response?.req.method === 'GET';

/** Stands for a socket, and its client reconnects. socket.io polls in this way where it has no WebSocket. */
const isSocketLike = (run: RunningRequest): boolean =>
  isEventStream(run) || (isGet(run) && /[?&]EIO=\d.*&sid=/.test(run.response?.req.url ?? ''));

/** The app has decided what it responds, and the rest depends on how fast the client reads. */
const isDownload = (run: RunningRequest): boolean =>
  run.response !== null && (run.response.writableEnded || (isGet(run) && run.response.headersSent));

const isExempt = (run: RunningRequest): boolean => isSocketLike(run) || isDownload(run);

/**
 * Carries out `stand-by`: the worker comes to a point at which its app serves nobody, so that another worker can serve all users from then
 * on. Downloads go on. The process keeps running, and serves again if a rollback returns it to the ring.
 */
export function standByOnRequest(control: ControlClient, handler: AppRequestHandler): void {
  const { node, views, webSockets } = handler.options;
  let endHold = (): void => {};

  async function standBy(sequence: number, graceMs: number): Promise<void> {
    // A GET that outlasts a hold is probably a long poll, which its client would repeat for ever.
    const { remaining, release } = await serveUntilLull(handler, performance.now() + graceMs, isExempt, isGet);
    for (const run of remaining) if (isSocketLike(run)) run.response?.destroy();
    await webSockets.closeAll(0);
    endHold();
    // The supervisor may have died.
    const timer = setTimeout(() => endHold(), handler.holdMs);
    const isReplaced = (): boolean => views.current?.ring.includes(node) !== true;
    const unsubscribe = views.subscribe(() => isReplaced() && endHold());
    endHold = () => {
      endHold = () => {};
      clearTimeout(timer);
      unsubscribe();
      webSockets.acceptAgain();
      release();
    };
    const running = remaining.filter((run) => !run.isLingering && !isExempt(run) && !isGet(run)).length;
    control.send({ kind: 'standing-by', sequence, running });
    if (isReplaced()) endHold();
  }

  control.onMessage((message) => {
    if (message.kind === 'stand-by') void standBy(message.sequence, message.graceMs);
    else if (message.kind === 'serve') endHold();
  });
}

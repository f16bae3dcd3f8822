import { setTimeout as sleep } from 'node:timers/promises';
import { isPollTarget } from '@limpet/core';
import type { RunningRequest } from './admission/running-requests.ts';
import type { AppRequestHandler } from './admission/worker-request.ts';

/** A request that is waited for may become one that need not end, such as an event stream. That is noticed after this time. */
const recheckMs = 100;

type RequestTest = (run: RunningRequest) => boolean;

/** A moment at which a worker holds new requests back, and those that ran have ended. */
export interface Lull {
  /** The requests that were not waited for, or have not ended in time. */
  readonly remaining: readonly RunningRequest[];
  /** Admits the requests that were held back. */
  release(): void;
}

/**
 * The only node keeps serving while slow requests finish, because every request that it refuses waits for its successor. When they have,
 * it holds new requests back; if those that began meanwhile turn out to be slow, it serves again. `endsAt` limits all this.
 * `isExempt`: the request is not waited for. `mayOutlast`: it is waited for, but is no reason to hold requests back a second time.
 */
export async function serveUntilLull(
  { holdMs, admission, options: { running } }: AppRequestHandler,
  endsAt: number,
  isExempt: RequestTest,
  mayOutlast: RequestTest = isExempt,
): Promise<Lull> {
  const leftMs = (): number => endsAt - performance.now();
  const finish = async (runs: readonly RunningRequest[], waitMs: number): Promise<void> => {
    const isDone = (): boolean => runs.every((run) => run.isLingering || isExempt(run));
    const until = performance.now() + waitMs;
    while (!isDone() && performance.now() < until)
      await running.until(isDone, Math.min(recheckMs, until - performance.now()));
  };
  for (;;) {
    await finish(running.open(), leftMs() - holdMs);
    const release = admission.hold();
    const runs = running.open();
    // Requests that began after a later release would have less than `holdMs` to finish.
    const isLast = leftMs() < 2 * holdMs;
    await finish(runs, isLast ? leftMs() : holdMs);
    const remaining = runs.filter(({ isLingering }) => !isLingering);
    if (isLast || remaining.every((run) => isExempt(run) || mayOutlast(run))) return { remaining, release };
    release();
    await sleep(0);
  }
}

/** Its client reconnects by itself, and it may never end. Headers that are passed to `writeHead` are only in `_header`. */
export const isEventStream: RequestTest = ({ response }) =>
  response?.req.method === 'GET' &&
  /^content-type: *text\/event-stream/im.test(String(Reflect.get(response, '_header')));

export const isGet = ({ response }: RunningRequest): boolean => response?.req.method === 'GET';

/** Stands for a socket, and its client reconnects. socket.io polls in this way where it has no WebSocket. */
export const isSocketLike = (run: RunningRequest): boolean =>
  isEventStream(run) || (isGet(run) && isPollTarget(run.response?.req.url ?? ''));

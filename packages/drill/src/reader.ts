import { setTimeout as sleep } from 'node:timers/promises';
import type { CookieJar } from './client.ts';
import { answerMs, type DrillClient, type DrillRequest, type Reply } from './client.ts';
import type { DrillCounters } from './counters.ts';
import type { Outages } from './outages.ts';

export interface ReaderContext {
  readonly client: DrillClient;
  readonly counters: DrillCounters;
  readonly outages: Outages;
}

/** Attempts of a read whose connection is cut or that gets Retry-After. */
const readTries = 4;
/** Delay before a retry after a cut connection. */
const againMs = 10;

/** Sends a read, and retries it after Retry-After or when its balancer has died. */
export async function sendRead({ client, counters, outages }: ReaderContext, asked: DrillRequest): Promise<Reply> {
  const endsAt = performance.now() + answerMs;
  for (let round = 1; ; round += 1) {
    const reply = await client.ask(asked);
    const backMs = comesBackMs(reply);
    if (backMs !== null && round < readTries && performance.now() + backMs < endsAt) {
      counters.cameBack += 1;
      await sleep(backMs);
      continue;
    }
    if (reply.kind !== 'cut' || !outages.isBalancerDown) return reply;
    counters.cutByBalancer += 1;
    if (round === readTries) return reply;
    await sleep(againMs);
  }
}

/** Requests a page of the app and returns the latency in milliseconds. A failure is counted and returns null. */
export async function fetchPage(context: ReaderContext, path: string, jar: CookieJar): Promise<number | null> {
  context.counters.requests += 1;
  const from = performance.now();
  const reply = await sendRead(context, { method: 'GET', path, cookie: jar.header });
  if (reply.kind === 'answer') jar.store(reply.cookies);
  if (reply.kind === 'answer' && reply.status < 500 && reply.outcome === null) return performance.now() - from;
  countFailure(context, `GET ${path}`, reply);
  return null;
}

export function countFailure({ counters, outages }: ReaderContext, what: string, reply: Reply): void {
  if (outages.isDouble && reply.kind === 'answer' && reply.status === 502 && reply.outcome === 'unknown') {
    counters.metTwoDeaths += 1;
    return;
  }
  counters.failedIdempotent += 1;
  counters.addNote(`${what}: ${formatReply(reply)}`);
}

export const formatReply = (reply: Reply): string =>
  reply.kind === 'answer'
    ? `${reply.status} ${reply.outcome ?? ''}${reply.retryAfter === null ? '' : `, in ${reply.retryAfter} s`}`
    : reply.kind;

/** Milliseconds after which a reader was told to come back; null when it was not. */
const comesBackMs = (reply: Reply): number | null =>
  reply.kind === 'answer' && reply.retryAfter !== null ? reply.retryAfter * 1000 : null;

// The header lines with which the balancer tells a worker about a request and its attempt.
import {
  formatIdempotencyDigests,
  formatViewNumber,
  internalHeaders,
  type PriorResponse,
  type View,
} from '@limpet/core';
import type { ProxyRequest } from './request.ts';

/** What an attempt tells the worker about itself. */
export interface AttemptInfo {
  readonly view: View;
  readonly attempt: number;
  readonly prior: PriorResponse | null;
  readonly deadlineMs: number;
  /** Asks for a 102 before the app gets the request. */
  readonly announcesStart: boolean;
}

const line = (name: string, value: string | number): string => `${name}: ${value}\r\n`;

/** Nearly all attempts are first ones in the same view, so their lines are formatted once. */
let formatted: (AttemptInfo & { readonly text: string }) | null = null;

function attemptLines(info: AttemptInfo): string {
  const { view, attempt, deadlineMs } = info;
  if (formatted?.view === view && formatted.attempt === attempt && formatted.deadlineMs === deadlineMs)
    return formatted.text;
  const lines = [
    line(internalHeaders.view, formatViewNumber(view)),
    line(internalHeaders.attempt, attempt),
    line(internalHeaders.deadline, deadlineMs),
  ];
  formatted = { ...info, text: lines.join('') };
  return formatted.text;
}

/** The balancer has made or verified each of these values, so none can end a line. */
export function internalLines(
  { head, session, hasOtherSessions, isInRoom, keyed, cache }: ProxyRequest,
  info: AttemptInfo,
): string {
  const first = info.prior === null ? attemptLines(info) : attemptLines(info) + line(internalHeaders.prior, info.prior);
  let lines = cache.internalLinesOf(first, head.client, session);
  if (head.localLines !== undefined) lines += line(internalHeaders.local, 1);
  if (hasOtherSessions) lines += line(internalHeaders.others, 1);
  if (isInRoom) lines += line(internalHeaders.room, 1);
  if (keyed !== null) lines += line(internalHeaders.key, formatIdempotencyDigests(keyed));
  if (info.announcesStart) lines += line(internalHeaders.admit, 1);
  return lines;
}

// What the death of a worker says about a request that it ran.
import {
  CrashSuspects,
  implicatesRequest,
  type RequestId,
  type SessionId,
  type Suspicion,
  shortHash,
} from '@limpet/core';
import type { RequestHead } from '../http/request-head.ts';

/** The `CrashSuspects.hash` of the request's route. */
export function routeHashOf(head: Pick<RequestHead, 'method' | 'path' | 'pathBytes'>): number {
  const { method, pathBytes } = head;
  if (pathBytes === undefined) return CrashSuspects.hash(CrashSuspects.route(method, head.path));
  return CrashSuspects.hashBytes(method, pathBytes.source.bytes, pathBytes.from, pathBytes.to);
}

interface SuspectRequest {
  readonly id: RequestId;
  readonly session: SessionId | null;
}

/** The worker that died, and how the request ran there. */
interface CrashContext {
  readonly route: string;
  /** It ran as the only suspect. */
  readonly isSerial: boolean;
  /** Address of the worker. */
  readonly ended: string;
  /** The request whose code ended the worker, if the worker could tell. */
  readonly thrower: RequestId | undefined;
  /** Its response was an event stream, which is open at every crash. */
  readonly isEventStream: boolean;
}

/**
 * Records that a worker died while it ran this request, and returns how suspect the request is for another attempt. Where requests on the
 * same route are answered, this one is probably not the cause: it is tried again at once, or alone if nothing else ran on that worker.
 */
export function recordCrash(
  suspects: CrashSuspects,
  request: SuspectRequest,
  suspicion: Suspicion,
  { route, isSerial, ended, thrower, isEventStream }: CrashContext,
): Suspicion {
  if (!implicatesRequest(suspicion)) return suspicion;
  const isAnswered = !isSerial && suspects.isAnswered(route);
  const isSingledOut = suspicion === 'alone' || thrower === request.id;
  const isBystander = !isSingledOut && (thrower !== undefined || isEventStream);
  // The only open request may have waited for its database while a timer ended the worker.
  const isCertain = isSerial || (thrower === request.id && !isAnswered);
  if (!isBystander) suspects.recordCrash(route, request.session, { ended, isCertain }, performance.now());
  if (!isAnswered) return suspicion;
  return suspicion === 'alone' ? 'among' : 'unsure';
}

/** Identifies the request in the log without revealing the session id. */
export const requesterOf = ({
  id,
  session,
}: SuspectRequest): { readonly request: RequestId; readonly session?: string } =>
  session === null ? { request: id } : { request: id, session: shortHash(session) };

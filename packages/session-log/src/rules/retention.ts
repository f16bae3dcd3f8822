import {
  applyRetention,
  dropResponse,
  type Lifetimes,
  logKeptMs,
  type Retention,
  responseKeptMs,
  type WorkingRecord,
} from '@limpet/core';

/**
 * Which requests and responses a session keeps for retries. The log does not say which responses were delivered. A worker that has died or
 * hung can have owed only its last ones, and their retries come within the deadline after the view.
 * `enteredAtMs`: when this worker entered its view. `changedAt`: the last change in the session's log; null if that is this worker's.
 */
export function decideRetention(
  lifetimes: Lifetimes,
  nowMs: number,
  enteredAtMs: number,
  changedAt: number | null,
): Retention {
  const { deadlineMs } = lifetimes;
  const requestsFrom = nowMs - logKeptMs(lifetimes);
  if (nowMs - enteredAtMs >= deadlineMs) return { requestsFrom, responsesFrom: nowMs - deadlineMs, nowMs };
  return { requestsFrom, responsesFrom: changedAt === null ? 0 : changedAt - responseKeptMs(lifetimes), nowMs };
}

/** The stricter rule of a log that is short of room, for a session that is not cached. */
export function trimForRoom(record: WorkingRecord, lifetimes: Lifetimes, nowMs: number, enteredAtMs: number): void {
  const requestsFrom = nowMs - logKeptMs(lifetimes);
  applyRetention(record, { requestsFrom, responsesFrom: nowMs - responseKeptMs(lifetimes), nowMs });
  // A session stays cached while a response of this worker is undelivered. Only a former primary's may still be asked for.
  for (const { request, at } of record.log.values()) if (at > enteredAtMs) dropResponse(record, request);
}

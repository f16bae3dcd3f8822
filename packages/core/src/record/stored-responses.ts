import type { KeyName, RequestId } from '../base/ids.ts';
import type { IdempotencyDigests } from '../http/idempotency-key.ts';
import type { Commit, StoredResponse } from '../protocol/messages.ts';

/** The default lifetime of an Idempotency-Key. A key never outlives its session. */
export const keyLifeMsDefault = 24 * 3_600_000;
/** Keys per session. Above it the oldest is forgotten, and a repeat of its request would run again. */
export const keptKeysMax = 1_000;
/** Bytes of stored responses per session. Above it the oldest are dropped. Their keys stay, so a repeat gets `executed`. */
export const keptBytesMax = 256 * 1024;

/** A session's responses by Idempotency-Key, oldest first. Only commits change the table, so replaying the session log rebuilds it. */
export type StoredResponses = Map<KeyName, StoredResponse>;

/** A running request whose unfinished changes are included in another request's commit. */
export interface CarriedRequest {
  readonly request: RequestId;
  readonly keyed: IdempotencyDigests | null;
}

/** The Idempotency-Key entries of a commit's own request and of those that it carries. `until`: milliseconds since the epoch. */
export function storedResponsesOf(
  own: CarriedRequest & { readonly answer: Uint8Array | null },
  carries: readonly CarriedRequest[],
  until: number,
): readonly StoredResponse[] {
  const kept: StoredResponse[] = [];
  if (own.keyed !== null)
    kept.push({ ...own.keyed, request: own.request, state: 'committed', answer: own.answer, until });
  for (const { request, keyed } of carries) {
    if (keyed !== null) kept.push({ ...keyed, request, state: 'carried', answer: null, until });
  }
  return kept;
}

/** Adds the entries of a commit made at `at`, and evicts entries that have expired or exceed the limits. */
export function storeResponses(table: StoredResponses, entries: readonly StoredResponse[], at: number): void {
  if (entries.length === 0) return;
  for (const entry of entries) {
    const known = table.get(entry.key);
    // The request has already committed or been carried: keep that entry.
    if (entry.state === 'carried' && known !== undefined && known.until > at) continue;
    // A later commit of the same request may lack the response, which was incomplete or already sent. Keep the stored one.
    const answer = entry.answer ?? (known?.request === entry.request ? known.answer : null);
    table.delete(entry.key);
    table.set(entry.key, { ...entry, answer });
  }
  let bytes = 0;
  for (const { key, until, answer } of table.values()) {
    if (until <= at) table.delete(key);
    else bytes += answer?.byteLength ?? 0;
  }
  for (const entry of table.values()) {
    if (bytes <= keptBytesMax) break;
    if (entry.answer === null) continue;
    bytes -= entry.answer.byteLength;
    table.set(entry.key, { ...entry, answer: null });
  }
  for (const key of table.keys()) {
    if (table.size <= keptKeysMax) break;
    table.delete(key);
  }
}

export function findStoredResponse(table: StoredResponses, key: KeyName, nowMs: number): StoredResponse | null {
  const entry = table.get(key);
  return entry !== undefined && entry.until > nowMs ? entry : null;
}

/** The entry of another request that has committed under a key of this commit: this one must not take effect as well. */
export function findKeyConflict(
  table: StoredResponses,
  commit: Pick<Commit, 'kept' | 'request' | 'at'>,
): StoredResponse | null {
  for (const { key, request } of commit.kept) {
    const known = findStoredResponse(table, key, commit.at);
    if (request === commit.request && known !== null && known.request !== request) return known;
  }
  return null;
}

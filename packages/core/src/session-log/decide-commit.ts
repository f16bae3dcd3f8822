import type { RequestId } from '../base/ids.ts';
import type { Commit, VersionStamp } from '../protocol/messages.ts';
import { sameMark, type WorkingRecord } from '../record/record.ts';
import { findKeyConflict } from '../record/stored-responses.ts';

/** What becomes of a commit at the home of its session. */
export type CommitDecision =
  /** Makes the next version. `commit` has in addition what goes on from the session that it buries. */
  | { readonly kind: 'make'; readonly commit: Commit }
  /** This commit, or a later one of the same request, is in the session: sent twice, or another attempt was quicker. */
  | { readonly kind: 'made'; readonly answer: Uint8Array | null; readonly version: number }
  | { readonly kind: 'gone' }
  /** Another request has committed under its Idempotency-Key. */
  | { readonly kind: 'rival'; readonly answer: Uint8Array | null };

/** `old`: the session that `commit.bury` names. */
export function decideCommit(record: WorkingRecord, old: WorkingRecord | null, commit: Commit): CommitDecision {
  const earlier = record.log.get(commit.request);
  if (earlier?.state === 'committed' && earlier.commits >= commit.ordinal) {
    return { kind: 'made', answer: earlier.answer, version: earlier.version };
  }
  if (record.deleted) return { kind: 'gone' };
  const rival = findKeyConflict(record.kept, commit) ?? (old === null ? null : findKeyConflict(old.kept, commit));
  if (rival !== null) return { kind: 'rival', answer: rival.answer };
  if (old === null || old.kept.size === 0) return { kind: 'make', commit };
  return { kind: 'make', commit: { ...commit, kept: [...old.kept.values(), ...commit.kept] } };
}

/** Tells a commit from all others, also from that of another attempt of its request. */
export type CommitName = Pick<Commit, 'request' | 'ordinal' | 'at'>;

/** Whether this very commit is the latest of its request in the session. */
export function hasCommit({ log }: WorkingRecord, { request, ordinal, at }: CommitName): boolean {
  const entry = log.get(request);
  return entry?.commits === ordinal && entry.at === at;
}

/** Requests logged before that are forgotten. One that still runs may come again whenever its worker dies: its entry stays, however old. */
export function logKeptFrom(record: WorkingRecord, running: Iterable<RequestId>, at: number, keptMs: number): number {
  let from = at - keptMs;
  for (const request of running) from = Math.min(from, record.log.get(request)?.at ?? from);
  return from;
}

/** Versions that a session has taken, one behind the other, of requests that run at one former home. */
export interface ForwardedVersions {
  /** The address of that member. */
  readonly by: string;
  /** The version that they had there when the session moved. */
  readonly base: VersionStamp;
  readonly last: VersionStamp;
}

/**
 * Whether a change that the member `from` has made on the version `base` goes on from what the session is now: from this very version, or
 * from an earlier one, when all that was made since came from the same member, whose requests see each other's changes. Any other commit in
 * between would be overwritten by whole attributes that lack it.
 */
export const goesOnFrom = (
  mark: VersionStamp,
  taken: ForwardedVersions | null,
  from: string,
  base: VersionStamp,
): boolean => sameMark(base, mark) || (isOf(taken, from, mark) && base.version >= taken.base.version);

/** After a change of `from` on `base` has made the version `made` out of `mark`. */
export const takenBy = (
  mark: VersionStamp,
  taken: ForwardedVersions | null,
  from: string,
  base: VersionStamp,
  made: VersionStamp,
): ForwardedVersions => (isOf(taken, from, mark) ? { ...taken, last: made } : { by: from, base, last: made });

const isOf = (taken: ForwardedVersions | null, from: string, mark: VersionStamp): taken is ForwardedVersions =>
  taken?.by === from && sameMark(taken.last, mark);

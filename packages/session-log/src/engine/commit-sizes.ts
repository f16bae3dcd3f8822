import { bytesAdded, type Commit, type WorkingRecord } from '@limpet/core';
import { estimateSizeAfter } from '../files/entries.ts';

/** How much room a commit needs. */
export interface CommitSizes {
  /** The size of the session's attributes before the commit, and after it. */
  readonly bytesBefore: number;
  readonly bytes: number;
  /** About how large its whole record is afterwards. */
  readonly size: number;
  /** The response that is stored with it, and all copies of that which are kept for idempotency keys. */
  readonly responseBytes: number;
  readonly keptBytes: number;
  /** It creates a session that takes the place of no other. */
  readonly isNew: boolean;
  /** How much larger it makes the live sessions. */
  readonly growth: number;
}

/** `replaced` is the session whose id the commit renews. `endedBytes` is the size of one that it replaces, and that has ended already. */
export function measureCommit(
  record: WorkingRecord,
  replaced: WorkingRecord | null,
  commit: Commit,
  keptCount: number,
  endedBytes: number | undefined,
): CommitSizes {
  const bytes = record.bytes + bytesAdded(record.attributes, commit.change);
  const size = estimateSizeAfter(record, commit, bytes);
  const responseBytes = commit.response?.length ?? 0;
  const isNew = commit.create !== null && replaced === null && endedBytes === undefined;
  // A request's own entry in the request log is no growth: a user whose data stays the same can always write.
  const changeGrowth = bytes - (endedBytes ?? (replaced ?? record).bytes) + (keptCount > 0 ? responseBytes : 0);
  const growth = isNew ? size : changeGrowth;
  return { bytesBefore: record.bytes, bytes, size, responseBytes, keptBytes: keptCount * responseBytes, isNew, growth };
}

import { compareViews, type ViewNumber } from '@limpet/core';
import { CompactedLog, type CopyReport, type SessionFilter } from '../files/copy-logs.ts';
import { readSessionFile, recordOfSaved, type SavedSession, whyNotSaved } from './session-file.ts';

export interface ImportReport extends CopyReport {
  /** Files in which something could not be read. */
  readonly damaged: readonly { readonly path: string; readonly why: string }[];
}

/** One record of a session, without its content: the files may be larger than the heap. */
interface ImportCandidate {
  readonly path: string;
  readonly custody: ViewNumber;
  readonly version: number;
  readonly deleted: boolean;
  readonly touchedAt: number;
}

/** Writes the sessions in the session files of contract 1 to one log in `to`. A session is in several files: its newest record counts. */
export async function importSavedSessions(
  paths: readonly string[],
  to: string,
  filter: SessionFilter,
): Promise<ImportReport> {
  const newest = new Map<string, ImportCandidate>();
  const damaged = new Map<string, string>();
  for (const path of paths) {
    const { why } = await readSessionFile(path, (id, read) => {
      const value = read();
      const problem = whyNotSaved(value, id);
      if (problem === null) newest.set(id, choose(candidateOf(path, value as SavedSession), newest.get(id)));
      return problem;
    });
    if (why !== null) damaged.set(path, why);
  }
  using target = new CompactedLog(to, filter);
  for (const path of paths) {
    const { why } = await readSessionFile(path, (id, read) => {
      const chosen = newest.get(id);
      if (chosen?.path !== path) return null;
      newest.delete(id);
      const record = recordOfSaved(read() as SavedSession, chosen.touchedAt);
      target.add(record, { epoch: Math.floor(record.createdAt), hasReturned: true });
      return null;
    });
    if (why !== null) damaged.set(path, why);
  }
  return { ...target.report, damaged: [...damaged].map(([path, why]) => ({ path, why })) };
}

function candidateOf(path: string, { custody, record }: SavedSession): ImportCandidate {
  const { mark, deleted, createdAt, touchedAt = createdAt } = record;
  return { path, custody, version: mark.version, deleted, touchedAt };
}

/** The later view wins, then the higher version, then a tombstone. Uses have no version, so the later one counts in any case. */
function choose(one: ImportCandidate, other: ImportCandidate = one): ImportCandidate {
  const order = compareViews(one.custody, other.custody) || one.version - other.version || Number(one.deleted);
  return { ...(order > 0 ? one : other), touchedAt: Math.max(one.touchedAt, other.touchedAt) };
}

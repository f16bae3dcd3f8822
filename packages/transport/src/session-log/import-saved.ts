import { basename } from 'node:path';
import { parseSessionId, type SavedSession, type SessionRecord, type SipKey, whyNotSaved } from '@limpet/core';
import { readSessionFile } from '../session-file-reader.ts';
import { SessionLog } from './session-log.ts';

export interface ImportReport {
  /** Sessions written, ended ones left out. */
  readonly sessions: number;
  /** Signed with a key that this cluster does not have any more. */
  readonly unverified: number;
  /** Files in which something could not be read. */
  readonly damaged: readonly { readonly file: string; readonly why: string; readonly records: number }[];
  /** Why not everything could be written; null when it was. The files must stay then. */
  readonly why: string | null;
}

/**
 * Brings sessions that an earlier version of Limpet has saved at a stop into a log, where the workers find them as those of any member that
 * has ended. Each is in several files: the newest is right. Never rejects.
 */
export async function importSavedSessions(options: {
  readonly files: readonly string[];
  /** Of all logs, and the name of the one that is made: no worker's. */
  readonly folder: string;
  readonly name: string;
  readonly macKeys: readonly SipKey[];
}): Promise<ImportReport> {
  const { files, folder, name, macKeys } = options;
  const log = new SessionLog({ folder, name });
  const unverified = new Set<string>();
  const damaged: ImportReport['damaged'][number][] = [];
  let isFull = false;
  for (const path of files) {
    const { why, lost } = await readSessionFile(path, (id, read) => {
      if (parseSessionId(id, macKeys) === null) {
        unverified.add(id);
        return null;
      }
      const value = read();
      const problem = whyNotSaved(value, id);
      if (problem === null) isFull = !take(log, value as SavedSession) || isFull;
      return problem;
    });
    if (why !== null) damaged.push({ file: basename(path), why, records: lost });
  }
  const why = isFull ? (log.why ?? 'there is no room') : null;
  const report = { sessions: log.own.sessions, unverified: unverified.size, damaged, why };
  log.close();
  return report;
}

/** False when there is no room for it. */
function take(log: SessionLog, { custody, record }: SavedSession): boolean {
  const known = log.find(record.id);
  const order = known === null ? 1 : epochOfView(custody) - known.epoch || record.mark.version - known.version;
  // A tombstone wins over a session of the same version.
  if (known !== null && (order < 0 || (order === 0 && !record.deleted))) {
    // News of a session's use travelled by itself: the later of the two is right whichever record is.
    if (record.touchedAt <= known.touchedAt) return true;
    return log.write([{ kind: 'touches', sessions: [[record.id, record.touchedAt]] }]);
  }
  return log.write([{ kind: 'whole', record: upToDate(record), epoch: epochOfView(custody) }]);
}

const epochOfView = ({ term, number }: SavedSession['custody']): number => term * 2 ** 32 + number;

/** Fields that a record saved by an earlier version may lack have their value of before. */
const upToDate = (record: SessionRecord): SessionRecord => ({
  ...record,
  log: record.log ?? [],
  kept: record.kept ?? [],
  touchedAt: record.touchedAt ?? record.createdAt,
});

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  applyCommit,
  bytesAdded,
  type Commit,
  emptyRecord,
  formatSessionId,
  type RequestId,
  type SessionId,
  sipKey,
  type VersionStamp,
  type ViewNumber,
  type WorkingRecord,
} from '@limpet/core';
import { onTestFinished } from 'vitest';
import { estimateSizeAfter } from './entries.ts';
import { SessionLog, type SessionLogOptions } from './session-log.ts';

const key = sipKey(new Uint8Array(16));
const encoder = new TextEncoder();
let drawn = 0;

/** A new session id. Like random ids, these spread over all tables of the index. */
export function nextId(): SessionId {
  drawn += 1;
  const random = Uint8Array.from({ length: 16 }, (_, at) => Math.imul(drawn + at, 2_654_435_761) >>> ((at % 4) * 8));
  return formatSessionId({ versionSlot: 0, placement: random.subarray(0, 5), random }, key);
}

const nextRequest = (): RequestId => {
  drawn += 1;
  return drawn.toString(16).padStart(32, '0') as RequestId;
};

/** A folder of logs for one test. */
export function logFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The part of a worker that writes its session log. */
export class TestLogOwner {
  readonly log: SessionLog;
  readonly #by: string;
  view: ViewNumber = { term: 1, number: 1 };

  constructor(folder: string, name: string, segmentBytesMin?: number, more: Partial<SessionLogOptions> = {}) {
    this.#by = name;
    this.log = new SessionLog({ folder, name, ...(segmentBytesMin !== undefined && { segmentBytesMin }), ...more });
    onTestFinished(() => this.log.close());
  }

  /** Sets attributes of a session, taking it over if necessary. Returns false if there was no room. */
  set(id: SessionId, values: Readonly<Record<string, string>>, at = 1_000, more: Partial<Commit> = {}): boolean {
    const found = this.log.find(id);
    const record = this.log.load(id) ?? emptyRecord(id);
    if (found !== null && !this.log.isOwn(found)) this.log.write([{ kind: 'whole', record: wholeOf(record) }]);
    const mark: VersionStamp = { version: record.mark.version + 1, view: this.view, by: this.#by };
    const set = new Map(Object.entries(values).map(([name, value]) => [name, encoder.encode(value)]));
    const create = record.mark.version === 0 ? { createdAt: at, expiresAt: at + 1_000_000 } : null;
    const plain = { ordinal: 1, destroy: false, carries: [], response: null, kept: [], replaces: null };
    const commit: Commit = { ...plain, request: nextRequest(), change: { set, remove: [] }, create, at, ...more };
    const size = estimateSizeAfter(record, commit, record.bytes + bytesAdded(record.attributes, commit.change));
    if (!this.log.write([{ kind: 'change', id, change: { mark, commit, keptFrom: 0 }, bytes: 1, size }])) return false;
    applyCommit(record, mark, commit, 0);
    this.log.shorten(record);
    return true;
  }

  /** Reads the logs of all others to their ends. */
  readAllLogs(): void {
    while (!this.log.readOthers(1024 ** 2).isAtEnd);
  }

  /** Compacts until nothing is left to do. */
  compactAll(): void {
    while (this.log.maintenance.compact(4_096));
  }

  /** The attributes; null where there is no session. */
  get(id: SessionId): Readonly<Record<string, string>> | null {
    const record = this.log.load(id);
    return record === null || record.deleted ? null : valuesOf(record);
  }
}

export const wholeOf = (record: WorkingRecord) => {
  const { id, mark, deleted, createdAt, expiresAt, touchedAt, attributes, log, kept } = record;
  return {
    id,
    mark,
    deleted,
    createdAt,
    expiresAt,
    touchedAt,
    attributes,
    log: [...log.values()],
    kept: [...kept.values()],
  };
};

const valuesOf = ({ attributes }: WorkingRecord): Readonly<Record<string, string>> =>
  Object.fromEntries([...attributes].map(([name, value]) => [name, new TextDecoder().decode(value)]));

import type { SessionId, VersionStamp, WorkingRecord } from '@limpet/core';
import type { SessionHandle } from './engine.ts';

/** A working record as the session layer sees it. One object per session, shared by all requests on it. */
export class RecordHandle implements SessionHandle {
  record: WorkingRecord;
  live: unknown = null;

  constructor(record: WorkingRecord) {
    this.record = record;
  }

  get id(): SessionId {
    return this.record.id;
  }
  get mark(): VersionStamp {
    return this.record.mark;
  }
  get attributes(): WorkingRecord['attributes'] {
    return this.record.attributes;
  }
  get bytes(): number {
    return this.record.bytes;
  }
  get deleted(): boolean {
    return this.record.deleted;
  }
  get createdAt(): number {
    return this.record.createdAt;
  }
  get expiresAt(): number {
    return this.record.expiresAt;
  }
}

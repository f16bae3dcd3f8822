import { dirname, join } from 'node:path';
import { type LogFiles, syncPath, unlessMissing } from './log-files.ts';
import type { RecordPosition } from './record-head.ts';
import { parseSegmentHead, parseSegmentName, segmentHeadBytes, segmentName } from './segment.ts';

/** An open segment. It stays readable when its file is deleted. */
export interface Segment {
  readonly number: number;
  readonly file: number;
  readonly sync: number;
  /** Records were written to it or read from it since the last sync. */
  isDirty: boolean;
}

const head = Buffer.allocUnsafeSlow(segmentHeadBytes + 4);
let record = Buffer.allocUnsafeSlow(64 * 1024);

/** The files of one log. Methods throw the errors of the file system, except for a missing file. */
export class Segments {
  readonly files: LogFiles;
  readonly folder: string;
  readonly #open = new Map<number, Segment>();
  #isFolderDirty = false;
  /** Segments whose head is damaged. Their records are read all the same. */
  damaged = 0;
  /** Names a segment in the format of a later version; null when there is none. */
  unknown: string | null = null;

  constructor(files: LogFiles, folder: string) {
    this.files = files;
    this.folder = folder;
  }

  pathOf(number: number): string {
    return join(this.folder, segmentName(number));
  }

  /** The numbers of the files in the folder, in order. */
  list(): readonly number[] {
    const numbers = (unlessMissing(() => this.files.readdirSync(this.folder)) ?? []).map(parseSegmentName);
    return numbers.filter((number) => number !== null).sort((a, b) => a - b);
  }

  /** Opens the first readable segment above this number; null when there is none. */
  openAfter(number: number): Segment | null {
    for (let after = number; ; ) {
      // List again each time: compaction may delete every listed file before one of them is opened.
      const next = this.list().find((one) => one > after);
      if (next === undefined) return null;
      const segment = this.#open.get(next) ?? this.#openFile(next);
      if (segment !== null) return segment;
      // Its head may have been finished just now. That is certain once a later segment exists.
      if (!this.list().some((one) => one > next)) return null;
      const finished = this.#openFile(next);
      if (finished !== null) return finished;
      after = next;
    }
  }

  add(number: number, file: number, sync: number): Segment {
    const segment = { number, file, sync, isDirty: true };
    this.#open.set(number, segment);
    this.#isFolderDirty = true;
    return segment;
  }

  /** The bytes of a record, valid until the next call on any log; null when they are not there. */
  read({ segment, offset, length }: RecordPosition): Buffer | null {
    const file = this.#open.get(segment)?.file;
    if (file === undefined) return null;
    if (length > record.length) record = Buffer.allocUnsafeSlow(2 * length);
    return this.files.readSync(file, record, 0, length, offset) === length ? record.subarray(0, length) : null;
  }

  closeBelow(first: number): void {
    for (const { number, file } of this.#open.values()) {
      if (number >= first) return;
      // On the thread pool: the last close of a deleted file frees all its pages.
      this.files.close(file, () => {});
      this.#open.delete(number);
    }
  }

  /** Oldest first: after a kill in between, no session is left without the tombstone in a later segment. Never throws. */
  deleteAll(): void {
    try {
      for (const number of this.list()) unlessMissing(() => this.files.unlinkSync(this.pathOf(number)));
      this.files.rm(this.folder, { recursive: true, force: true }, () => {});
    } catch {
      // The folder is still there, so the deletion is tried again.
    }
  }

  /** Syncs the dirty segments, and the folders if segments were added. */
  async sync(): Promise<void> {
    const dirty = [...this.#open.values()].filter(({ isDirty }) => isDirty);
    const folders = this.#isFolderDirty ? [this.folder, dirname(this.folder)] : [];
    for (const segment of dirty) segment.isDirty = false;
    this.#isFolderDirty = false;
    try {
      for (const path of [...dirty.map(({ number }) => this.pathOf(number)), ...folders]) await syncPath(path);
    } catch (error) {
      for (const segment of dirty) segment.isDirty = true;
      this.#isFolderDirty = true;
      throw error;
    }
  }

  #openFile(number: number): Segment | null {
    const file = unlessMissing(() => this.files.openSync(this.pathOf(number), 'r'));
    if (file === null) return null;
    try {
      const parsed = parseSegmentHead(head.subarray(0, this.files.readSync(file, head, 0, head.length, 0)));
      if (parsed.kind === 'unreadable') this.unknown ??= `${this.pathOf(number)}: ${parsed.why}`;
      if (parsed.kind !== 'segment') return null;
      if (parsed.isDamaged) this.damaged += 1;
      return this.add(number, file, parsed.sync);
    } finally {
      if (!this.#open.has(number)) this.files.closeSync(file);
    }
  }
}

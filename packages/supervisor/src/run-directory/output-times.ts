import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { attempt } from '@limpet/core';

/** The output file had `size` bytes at `mtimeMs`. */
export interface OutputTime {
  readonly size: number;
  readonly mtimeMs: number;
}

/** Two doubles. */
const recordBytes = 16;
/** At this number the older half is dropped. The rest still covers more lines than `limpet logs` shows. */
const recordsMax = 32_768;

const indexOf = (logPath: string): string => `${logPath}.times`;

function readRecords(logPath: string): Buffer {
  const bytes = attempt(() => readFileSync(indexOf(logPath)), Buffer.alloc(0));
  return bytes.subarray(0, bytes.length - (bytes.length % recordBytes));
}

/** The oldest first; none if the file has no index. */
export function readOutputTimes(logPath: string): readonly OutputTime[] {
  const bytes = readRecords(logPath);
  return Array.from({ length: bytes.length / recordBytes }, (_, at) => ({
    size: bytes.readDoubleLE(at * recordBytes),
    mtimeMs: bytes.readDoubleLE(at * recordBytes + 8),
  }));
}

/**
 * Records in a second file when an output file grew. The lines cannot carry a time themselves: processes write directly to the file, so
 * that they outlive the supervisor.
 */
export class OutputTimeIndex {
  readonly #logPath: string;
  #size: number;
  /** Starts at the limit, so that the first write also removes a torn record. */
  #records = recordsMax;

  constructor(logPath: string) {
    this.#logPath = logPath;
    this.#size = readOutputTimes(logPath).at(-1)?.size ?? 0;
  }

  /** A smaller size than before means that the file was rotated. The times so far are then those of its copy. */
  record({ size, mtimeMs }: OutputTime): void {
    if (size === this.#size) return;
    const record = Buffer.alloc(recordBytes);
    record.writeDoubleLE(size, 0);
    record.writeDoubleLE(mtimeMs, 8);
    try {
      if (size < this.#size) {
        const former = readRecords(this.#logPath);
        this.#replace(Buffer.alloc(0));
        writeFileSync(indexOf(`${this.#logPath}.1`), former, { mode: 0o600 });
      }
      if (this.#records >= recordsMax)
        this.#replace(readRecords(this.#logPath).subarray((-recordsMax / 2) * recordBytes));
      appendFileSync(indexOf(this.#logPath), record, { mode: 0o600 });
      this.#records += 1;
      this.#size = size;
    } catch {
      // The disk is full or the folder is gone. These lines get the time of the next record.
    }
  }

  #replace(records: Buffer): void {
    writeFileSync(indexOf(this.#logPath), records, { mode: 0o600 });
    this.#records = records.length / recordBytes;
  }
}

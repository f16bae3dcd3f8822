/** A file. Its bytes stay readable through open descriptors after it is deleted. */
export class File {
  bytes: Buffer = Buffer.allocUnsafe(2_048);
  size = 0;
  isDeleted = false;

  write(from: Uint8Array, at: number): void {
    const end = at + from.length;
    // Snapshots share the buffer, so only an append may change it in place.
    if (end > this.bytes.length || at < this.size) this.#copy(2 * Math.max(end, this.size));
    if (at > this.size) this.bytes.fill(0, this.size, at);
    this.bytes.set(from, at);
    this.size = Math.max(this.size, end);
  }

  truncate(size: number): void {
    if (size === this.size) return;
    this.#copy(Math.max(size, this.bytes.length));
    this.size = size;
  }

  #copy(capacity: number): void {
    const before = this.bytes;
    this.bytes = Buffer.alloc(capacity);
    before.copy(this.bytes, 0, 0, this.size);
  }
}

/** The files of each log, by the names of its folder and of the file. */
export type Folders = Map<string, Map<string, File>>;

/** The file system at one moment. */
export interface FileSystemSnapshot {
  readonly folders: Folders;
  readonly contents: ReadonlyMap<File, Pick<File, 'bytes' | 'size'>>;
}

export const logFolder = '/logs';

/** The folder of the session logs, in memory. It outlives every process. */
export class FileSystem {
  folders: Folders = new Map();
  /** Bytes that can still be written. */
  room = Number.POSITIVE_INFINITY;

  snapshot(): FileSystemSnapshot {
    const folders = new Map([...this.folders].map(([name, files]) => [name, new Map(files)]));
    const files = [...folders.values()].flatMap((folder) => [...folder.values()]);
    return { folders, contents: new Map(files.map((file) => [file, { bytes: file.bytes, size: file.size }])) };
  }

  /** Renames all logs, as the supervisor does before a run without surviving workers. */
  retire(run: number): void {
    this.folders = new Map(
      [...this.folders].map(([name, files]) => [name.includes('-') ? name : `run${run}-${name}`, files]),
    );
  }
}

import fs from 'node:fs';
import { relative } from 'node:path';
import { attempt, dropOldest } from '@limpet/core';
import { type AfterFileCall, onFileCall, toPath } from './file-calls.ts';
import { recordFileWrite } from './pending-files.ts';

/** Larger files are not compared. */
const bytesMax = 1024 * 1024;
/** Only the latest files are tracked, because an app may write one per upload. */
const filesMax = 1_000;
/** Files that others write too, whose content is remembered. */
const contestedMax = 16;
/** A write this soon after a read is taken to build on it. */
const mergeMs = 10;

/**
 * Detects that processes overwrite each other's file, as when an app keeps its data in memory and saves all of it. A file is reported when
 * another process has changed it, and this one replaces it without that change.
 */
export class OverwrittenFiles {
  /** Whether the app has written a file whole. */
  hasWritten = false;
  readonly #found: (file: string) => void;
  readonly #now: () => number;
  /** The stamps of the files that this process writes whole: at its last write, and at its last write or read. */
  readonly #stamps = new Map<string, { readonly written: string; seen: string }>();
  /** When it last read each file. That needs no `stat`, and most files are never written. */
  readonly #readAtMs = new Map<string, number>();
  /** What it last wrote to files that others write too. */
  readonly #contested = new Map<string, Buffer>();

  /** `found` receives the file's path relative to the working directory. */
  constructor(found: (file: string) => void, now: () => number = Date.now) {
    this.#found = found;
    this.#now = now;
  }

  /** Before the content of `path` is replaced. */
  replaces(path: string, content: () => Uint8Array | null): void {
    const [stamps, readAtMs] = [this.#stamps.get(path), this.#readAtMs.get(path)];
    if (stamps === undefined && readAtMs === undefined) return;
    const own = this.#contested.get(path);
    this.#contested.delete(path);
    const stamp = stampOf(path);
    const changedAtMs = Number(stamp.split(' ')[2]) / 1e6;
    if (stamps === undefined ? !(changedAtMs > Number(readAtMs) + 1) : stamp === stamps.written && !own) return;
    const [old, fresh] = [contentOf(path), content()];
    if (old === null || fresh === null) return;
    remember(this.#contested, path, Buffer.from(fresh), contestedMax);
    if (stamp === stamps?.written || old.equals(fresh)) return;
    // A read does not prove a merge: an app may watch its file, and take only a setting from it.
    const isLost =
      stamp !== stamps?.seen ||
      (own !== undefined && this.#now() - Number(readAtMs) > mergeMs && ignoresChange(own, old, Buffer.from(fresh)));
    if (isLost) this.#found(relative(process.cwd(), path));
  }

  /** This process has written the file. */
  wrote(path: string): void {
    const stamp = stampOf(path);
    this.hasWritten = true;
    recordFileWrite();
    remember(this.#stamps, path, { written: stamp, seen: stamp }, filesMax);
  }

  /** This process adds to the file, so a change of it no longer shows another process. */
  appends(path: string): void {
    this.#stamps.delete(path);
    this.#readAtMs.delete(path);
  }

  read(path: string): void {
    if (/\/node_modules\/|\.[cm]?[jt]s$/.test(path)) return;
    remember(this.#readAtMs, path, this.#now(), filesMax);
    const stamps = this.#stamps.get(path);
    if (stamps !== undefined) stamps.seen = stampOf(path);
  }
}

function remember<Value>(map: Map<string, Value>, key: string, value: Value, max: number): void {
  map.delete(key);
  map.set(key, value);
  dropOldest(map, max);
}

/** Whether `fresh` continues `own` and not `others`: it brings back a word that they had removed, lacks one of theirs, and has a new one. */
function ignoresChange(...versions: readonly [own: Buffer, others: Buffer, fresh: Buffer]): boolean {
  const wordsOf = (bytes: Buffer): ReadonlySet<string> => new Set(bytes.toString('latin1').match(/[\w\x80-\xff]+/g));
  const [own, others, fresh] = [wordsOf(versions[0]), wordsOf(versions[1]), wordsOf(versions[2])];
  const added = [...fresh].filter((word) => !others.has(word));
  const isLacking = [...others].some((word) => !own.has(word) && !fresh.has(word));
  return isLacking && added.some((word) => own.has(word)) && added.some((word) => !own.has(word));
}

/** Returns an empty string if `stat` fails. The app's own call reports any error that concerns it. */
function stampOf(path: string): string {
  const stat = attempt(() => fs.statSync(path, { bigint: true }), null);
  return stat === null ? '' : `${stat.ino} ${stat.size} ${stat.mtimeNs}`;
}

const { readFileSync } = fs;
function contentOf(path: string): Buffer | null {
  try {
    return (fs.statSync(path, { throwIfNoEntry: false })?.size ?? 0) > bytesMax ? null : readFileSync(path);
  } catch {
    return null;
  }
}

/** `ignored`: folders that have no data of the app. */
export function watchFileWrites(files: OverwrittenFiles, ignored: readonly string[]): void {
  const pathOf = (file: unknown): string | null => {
    const path = toPath(file);
    return ignored.some((folder) => path?.startsWith(`${folder}/`)) ? null : path;
  };
  onFileCall('writeFile', ({ args: [file, data, options] }) => {
    const path = pathOf(file);
    if (path === null) return undefined;
    if (!isWhole(options)) return onSuccess(() => files.appends(path));
    files.replaces(path, () => bytesOf(data, options));
    return onSuccess(() => files.wrote(path));
  });
  onFileCall('rename', ({ args }) => {
    const [from, to] = [pathOf(args[0]), pathOf(args[1])];
    if (from === null || to === null) return undefined;
    files.replaces(to, () => contentOf(from));
    return onSuccess(() => files.wrote(to));
  });
  onFileCall('readFile', ({ args: [file] }) => {
    const path = pathOf(file);
    return path === null ? undefined : onSuccess(() => files.read(path));
  });
  onFileCall('appendFile', ({ args: [file] }) => void files.appends(pathOf(file) ?? ''));
}

function onSuccess(act: () => void): AfterFileCall {
  return (error) => {
    if (error === null) act();
  };
}

/** Whether the write replaces the file, as opposed to appending or creating it exclusively. */
function isWhole(options: unknown): boolean {
  const flag: unknown = typeof options === 'object' && options !== null ? Reflect.get(options, 'flag') : undefined;
  return flag === undefined || flag === 'w';
}

function bytesOf(data: unknown, options: unknown): Uint8Array | null {
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  if (typeof data !== 'string') return null;
  const encoding: unknown = typeof options === 'string' ? options : Object(options).encoding;
  return Buffer.from(data, Buffer.isEncoding(String(encoding)) ? (encoding as BufferEncoding) : 'utf8');
}

import {
  type FSWatcher,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  type Stats,
  statSync,
  unwatchFile,
  watch,
  watchFile,
} from 'node:fs';
import { basename, dirname, join, relative, sep } from 'node:path';
import type { LoadedFile } from '@limpet/core';

/** Debounce time: editors write a file in several steps, and compilers write many files. */
const quietMs = 200;
/** The kernel limits watches per user, so a larger app is watched only in part. */
const foldersMax = 2_000;
/** Loaded files outside the tree are polled, because a build may delete their folder and make it again. */
const pollMs = 200;

const codePattern = /\.(?:[cm]?[jt]s|[jt]sx|json|node|wasm)$/;
/** The folders into which a framework compiles while it runs. Each restart would write them again. */
const generatedPattern = /(?:^|\/)\.(?:next|nuxt|svelte-kit|astro)\//;
const settingsPattern = /^(?:\.env(?:\..+)?|limpet\.config\..+)$/;

/** Whether Limpet reads this file at start, rather than the app. */
export const isSettings = (path: string): boolean => settingsPattern.test(basename(path));

/** The files that a worker has listed so far. */
export function readLoadedFiles(list: string): readonly LoadedFile[] {
  try {
    const lines = readFileSync(list, 'utf8').split('\n');
    return lines.slice(0, -1).map((line) => JSON.parse(line));
  } catch {
    return [];
  }
}

/** The path without links, and in the upper and lower case that the disk has. Its end need not exist. */
function resolveLinks(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    return dirname(path) === path ? path : join(resolveLinks(dirname(path)), basename(path));
  }
}

export interface FileWatchOptions {
  readonly folder: string;
  /** The folder in which the workers list the files that they load. */
  readonly lists: string;
  /** Absolute paths of files and folders. */
  readonly ignored: readonly string[];
  /** Called with all changed paths after `quietMs` without a change. */
  changed(paths: ReadonlySet<string>): void;
}

/** Watches a folder tree, except node_modules and hidden folders, with one kernel watch per folder, and the files that workers load. */
export class FileWatch {
  readonly #options: FileWatchOptions;
  readonly #watchers = new Map<string, FSWatcher>();
  readonly #listWatcher: FSWatcher | null;
  /** Every loaded file that is known, with its listener if it is polled. */
  readonly #loaded = new Map<string, ((now: Stats) => void) | null>();
  #paths = new Set<string>();
  #timer: NodeJS.Timeout | null = null;

  constructor(options: FileWatchOptions) {
    // Node names the files that it loads by their real paths.
    const folder = resolveLinks(options.folder);
    this.#options = { ...options, folder, ignored: options.ignored.flatMap((path) => [path, resolveLinks(path)]) };
    this.#watchFolder(folder);
    this.#listWatcher = this.#watchLists(options.lists);
  }

  #watchLists(folder: string): FSWatcher | null {
    const read = (name: string | null): void => {
      for (const { path, role } of readLoadedFiles(join(folder, name ?? ''))) if (!role) this.#watchLoaded(path);
    };
    try {
      mkdirSync(folder, { recursive: true, mode: 0o700 });
      for (const name of readdirSync(folder)) read(name);
      return watch(folder, (_, name) => read(name)).on('error', () => {});
    } catch {
      // The run directory cannot be written, so no worker has a list.
      return null;
    }
  }

  #watchLoaded(path: string): void {
    if (this.#loaded.has(path)) return;
    this.#loaded.set(path, null);
    if (this.#isIgnored(path) || (this.#watchers.has(dirname(path)) && codePattern.test(path))) return;
    const inside = relative(this.#options.folder, path);
    if (generatedPattern.test(inside)) return;
    // What was written to another hidden folder since the start is a framework's own output too.
    const isHidden = /(?:^|\/)\.[^./][^/]*\//.test(inside);
    if (isHidden && (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Infinity) > performance.timeOrigin) return;
    // A deleted file counts when it is back.
    const listener = (now: Stats): void => void (now.isFile() && this.#report(path));
    this.#loaded.set(path, listener);
    watchFile(path, { interval: pollMs }, listener);
  }

  get folders(): number {
    return this.#watchers.size;
  }

  /** Returns the files in the folder. */
  #watchFolder(folder: string): readonly string[] {
    if (this.#watchers.has(folder) || this.#watchers.size >= foldersMax) return [];
    try {
      const watcher = watch(folder, (_, name) => {
        if (name !== null) this.#onChange(join(folder, name));
      });
      watcher.on('error', () => this.#forget(folder));
      this.#watchers.set(folder, watcher);
      return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
        const path = join(folder, entry.name);
        if (!entry.isDirectory()) return [path];
        return this.#mayEnter(path) ? this.#watchFolder(path) : [];
      });
    } catch {
      // The folder was removed or is unreadable, so the app cannot load from it either.
      return [];
    }
  }

  #forget(folder: string): void {
    this.#watchers.get(folder)?.close();
    this.#watchers.delete(folder);
  }

  #isIgnored(path: string): boolean {
    return this.#options.ignored.some((one) => path === one || path.startsWith(one + sep));
  }

  #mayEnter(folder: string): boolean {
    const name = basename(folder);
    // A session log changes with every request.
    if (name.startsWith('limpet-log-')) return false;
    return name !== 'node_modules' && !name.startsWith('.') && !this.#isIgnored(folder);
  }

  #onChange(path: string): void {
    const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? this.#watchers.has(path);
    if (!isFolder) this.#addChange(path);
    else if (this.#mayEnter(path)) {
      // The folder may have been replaced by another of the same name.
      this.#forget(path);
      for (const file of this.#watchFolder(path)) this.#addChange(file);
    }
  }

  #addChange(path: string): void {
    if (!this.#isIgnored(path) && (codePattern.test(path) || isSettings(path))) this.#report(path);
  }

  #report(path: string): void {
    this.#paths.add(path);
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      const paths = this.#paths;
      this.#paths = new Set();
      this.#options.changed(paths);
    }, quietMs);
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    for (const folder of [...this.#watchers.keys()]) this.#forget(folder);
    this.#listWatcher?.close();
    for (const [path, listener] of this.#loaded) if (listener !== null) unwatchFile(path, listener);
  }
}

import { type FSWatcher, readdirSync, statSync, watch } from 'node:fs';
import { basename, join, sep } from 'node:path';

/** An editor writes a file in several steps, a compiler many files one after the other. */
const quietMs = 200;
/** The kernel bounds how many folders a user may watch; an app that has more is better watched in part. */
const foldersMax = 2_000;

const codePattern = /\.(?:[cm]?[jt]s|[jt]sx|json|node|wasm)$/;
const settingsPattern = /^(?:\.env(?:\..+)?|limpet\.config\..+)$/;

/** Whether the file is of those that a start of the cluster reads, not the app. */
export const isSettings = (path: string): boolean => settingsPattern.test(basename(path));

export interface FileWatchOptions {
  readonly folder: string;
  /** Files and folders that do not count, absolute. */
  readonly ignored: readonly string[];
  /** Called when nothing has changed for a moment, with all that had. */
  changed(paths: ReadonlySet<string>): void;
}

/** Watches a folder and those in it, but for node_modules and what a dot hides: one watch of the kernel for each folder. */
export class FileWatch {
  readonly #options: FileWatchOptions;
  readonly #watchers = new Map<string, FSWatcher>();
  #paths = new Set<string>();
  #timer: NodeJS.Timeout | null = null;

  constructor(options: FileWatchOptions) {
    this.#options = options;
    this.#follow(options.folder);
  }

  get folders(): number {
    return this.#watchers.size;
  }

  /** Gives the files in it. */
  #follow(folder: string): readonly string[] {
    if (this.#watchers.has(folder) || this.#watchers.size >= foldersMax) return [];
    try {
      const watcher = watch(folder, (_, name) => {
        if (name !== null) this.#saw(join(folder, name));
      });
      watcher.on('error', () => this.#forget(folder));
      this.#watchers.set(folder, watcher);
      return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
        const path = join(folder, entry.name);
        if (!entry.isDirectory()) return [path];
        return this.#mayEnter(path) ? this.#follow(path) : [];
      });
    } catch {
      // Gone again, or not readable: nothing that the app can load.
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

  #saw(path: string): void {
    const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? this.#watchers.has(path);
    if (!isFolder) this.#note(path);
    else if (this.#mayEnter(path)) {
      // A folder of this name may be another one than before.
      this.#forget(path);
      for (const file of this.#follow(path)) this.#note(file);
    }
  }

  #note(path: string): void {
    if (this.#isIgnored(path) || !(codePattern.test(path) || isSettings(path))) return;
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
  }
}

import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, extname, join, relative } from 'node:path';
import { findPackageFolder } from '@limpet/cli-base/app/app-file';
import { count } from '@limpet/cli-base/terminal/units';
import type { Settings } from '@limpet/config';
import { attempt, type LoadedFile, loadedFilesName, messageOf } from '@limpet/core';
import type { Cluster } from '@limpet/supervisor';
import { FileWatch, isSettings, readLoadedFiles } from './file-watch.ts';

/** Maximum files checked. A build changes hundreds, but its compiler has already checked them. */
const checkedMax = 50;

/** The app's own package, also if the file is the command of a framework, such as `node_modules/.bin/next`. */
function packageFolderOf(file: string): string {
  const isFramework = file.includes('/node_modules/') && !process.cwd().includes('/node_modules/');
  const own = isFramework ? process.cwd() : dirname(file);
  return findPackageFolder(own) ?? own;
}

type WatchSettings = Pick<Settings, 'runDir' | 'watchIgnore'>;

const listsOf = ({ runDir }: WatchSettings): string => join(runDir, loadedFilesName);

const watchFiles = (
  appFile: string,
  settings: WatchSettings,
  changed: (paths: ReadonlySet<string>) => void,
): FileWatch =>
  new FileWatch({
    folder: packageFolderOf(appFile),
    lists: listsOf(settings),
    ignored: [settings.runDir, ...settings.watchIgnore],
    changed,
  });

/** The time that running requests get after a change. With more, an open stream or a long poll would keep the old code running. */
const drainMs = 100;

export interface AppWatchOptions {
  readonly cluster: Pick<Cluster, 'restart' | 'reload' | 'status'>;
  readonly appFile: string;
  readonly settings: WatchSettings;
  /** The user has set `--drain-time`, which then applies to these restarts too. */
  readonly hasDrainTime: boolean;
  readonly log: (message: string) => void;
}

/** Restarts the nodes, one after the other, when the app's files change: `--watch`. */
export class AppWatch {
  readonly #options: AppWatchOptions;
  readonly #folder: string;
  readonly #files: FileWatch;
  #last: Promise<void> = Promise.resolve();

  constructor(options: AppWatchOptions) {
    this.#options = options;
    this.#folder = packageFolderOf(options.appFile);
    const changed = (paths: ReadonlySet<string>): void => {
      this.#last = this.#last.then(() => this.#restart(paths));
    };
    this.#files = watchFiles(options.appFile, options.settings, changed);
    const cut = options.hasDrainTime
      ? ''
      : `, and aborts requests that are still running after ${drainMs} ms (--drain-time)`;
    options.log(
      `watching ${this.#folder} (${count(this.#files.folders, 'folder')}) and the files that the app loads: a change restarts the nodes one by one${cut}`,
    );
  }

  close(): void {
    this.#files.close();
  }

  async #restart(changed: ReadonlySet<string>): Promise<void> {
    const { cluster, settings, hasDrainTime, log } = this.#options;
    const { nodes } = cluster.status();
    const loaded = nodes.flatMap(({ id }) => readLoadedFiles(join(listsOf(settings), id)));
    const isServing = nodes.every(({ health, mode }) => health === 'alive' || mode === 'drain');
    const paths = selectCauses(changed, loaded, isServing);
    if (paths.size === 0) return;
    // Node need not be able to parse a file for the browser, or one that a loader compiles.
    const parsed = new Set(loaded.filter(({ isCompiled }) => !isCompiled).map(({ path }) => path));
    const checked = [...paths].filter((path) => parsed.has(path)).slice(0, checkedMax);
    const errors = await Promise.all(checked.map(findSyntaxError));
    const at = errors.findIndex((error) => error !== null);
    if (at >= 0) {
      log(
        `${relative(this.#folder, checked[at] ?? '')} does not parse, so the nodes keep running the old code: ${errors[at]}`,
      );
      return;
    }
    try {
      if ([...paths].some(isSettings)) await cluster.reload();
      const [one = ''] = paths;
      const what = paths.size === 1 ? relative(this.#folder, one) : `${paths.size} files`;
      log(`${what} changed: the nodes are restarted, one after the other`);
      cluster.restart(hasDrainTime ? null : drainMs);
    } catch (error) {
      log(`the change was not applied: ${messageOf(error)}`);
    }
  }
}

/**
 * The changes that call for a restart. The app's own data does not. Vite replaces in the browser what the server has not loaded, and a
 * restart would reload the page. But while a node is down, any file may be the one that it lacks.
 */
function selectCauses(changed: ReadonlySet<string>, loaded: readonly LoadedFile[], isServing: boolean): Set<string> {
  const pathsOf = (role: LoadedFile['role']) =>
    new Set(loaded.flatMap((file) => (file.role === role ? file.path : [])));
  const [data, modules] = [pathsOf('data'), pathsOf(undefined)];
  const isLeftToVite = isServing && pathsOf('vite').size > 0;
  return new Set(
    [...changed].filter((path) => !data.has(path) && (!isLeftToVite || modules.has(path) || isSettings(path))),
  );
}

/**
 * Watches the app's files during a start. `changed` resolves at the first change, and `outdated` aborts when a module changes that a worker
 * has loaded. Both also follow `signal`.
 *
 * A compiler that the app runs writes its output at every start, so each file but `appFile` ends one start at most. `spent` collects them.
 */
export function watchForChange(
  appFile: string,
  settings: WatchSettings,
  signal: AbortSignal,
  spent: Set<string>,
): { readonly changed: Promise<void>; readonly outdated: AbortSignal; close(): void } {
  const { promise: changed, resolve } = Promise.withResolvers<void>();
  const onChange = (): void => resolve();
  const outdated = new AbortController();
  const lists = listsOf(settings);
  const files = watchFiles(appFile, settings, (paths) => {
    onChange();
    const loaded = attempt(() => readdirSync(lists), []).flatMap((node) => readLoadedFiles(join(lists, node)));
    const causes = selectCauses(paths, loaded, false);
    if (!loaded.some(({ path }) => causes.has(path) && !spent.has(path))) return;
    for (const path of causes) if (path !== appFile) spent.add(path);
    outdated.abort();
  });
  signal.addEventListener('abort', onChange);
  return {
    changed,
    outdated: AbortSignal.any([signal, outdated.signal]),
    close() {
      files.close();
      signal.removeEventListener('abort', onChange);
    },
  };
}

const scripts = new Set(['.js', '.mjs', '.cjs']);

/** Returns null if the file parses or cannot be checked (TypeScript). An undetected error stops the restart at the first node. */
export async function findSyntaxError(file: string): Promise<string | null> {
  if (extname(file) === '.json') return findJsonError(file);
  if (!scripts.has(extname(file))) return null;
  return new Promise((resolve) => {
    execFile(process.execPath, ['--check', file], { timeout: 10_000 }, (error, _, stderr) => {
      // Other errors, such as a removed file, are reported when the app loads it.
      const found = error === null ? null : /^SyntaxError.*$/m.exec(stderr);
      const line = /:(\d+)\n/.exec(stderr)?.[1];
      resolve(found === null ? null : `${found[0]}${line === undefined ? '' : ` (line ${line})`}`);
    });
  });
}

async function findJsonError(file: string): Promise<string | null> {
  const bytes = await readFile(file).catch(() => Buffer.from('{}'));
  try {
    JSON.parse(new TextDecoder().decode(bytes));
    return null;
  } catch (error) {
    return String(error);
  }
}

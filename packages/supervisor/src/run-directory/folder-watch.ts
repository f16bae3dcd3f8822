import { type FSWatcher, statSync, watch } from 'node:fs';
import { attempt } from '@limpet/core';

/** The watch pauses this long after a write. */
const pauseMs = 1_000;

/**
 * Calls `onChange` when a file is created, renamed or deleted in one of these folders, whose files are written to all the time. The kernel
 * reports every write too, so the watch pauses after one, and the folders' times then show what it has missed. Throws if a folder cannot
 * be watched.
 */
export function watchNames(folders: readonly string[], onChange: () => void): { close(): void } {
  let watchers: FSWatcher[] = [];
  let timer: NodeJS.Timeout | undefined;
  const readTimes = (): string => folders.map((folder) => attempt(() => statSync(folder).mtimeMs, 0)).join();
  const close = (): void => {
    clearTimeout(timer);
    for (const watcher of watchers.splice(0)) watcher.close();
  };
  const pause = (): void => {
    close();
    timer = setTimeout(() => {
      if (!attempt(open, false)) onChange();
    }, pauseMs).unref();
  };
  let times = readTimes();
  /** Returns false if a name has changed since the last call. */
  const open = (): boolean => {
    watchers = [];
    for (const folder of folders) {
      const watcher = watch(folder, (event) => (event === 'change' ? pause() : onChange()));
      watchers.push(watcher.on('error', onChange).unref());
    }
    const before = times;
    times = readTimes();
    return times === before;
  };
  try {
    open();
  } catch (error) {
    close();
    throw error;
  }
  return { close };
}

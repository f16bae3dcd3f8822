import { existsSync } from 'node:fs';

const isLinux = process.platform === 'linux';

/** What Limpet relies on and only Linux has. macOS has none of it. */
export const platform = {
  /**
   * /proc describes every process. Without it, `ps` tells start times, and the death of a process that is no child cannot be proven, so
   * there is no reattachment. The readers of /proc find nothing: no children of a worker, no debugger, and no limit of open files.
   */
  hasProc: existsSync('/proc/self/stat'),
  /** The system has /dev/shm, so its absence deserves a warning. */
  hasSharedMemory: isLinux,
  /** A socket can have a name outside the file system, which ends with its process. */
  hasAbstractSockets: isLinux,
  /** Each thread has a niceness of its own. */
  hasThreadPriorities: isLinux,
  /** A Unix socket that is closed with unread data resets its peer. That proves that a dead worker has not read a request. */
  resetsUnreadSockets: isLinux,
  /** `os.freemem()` includes the caches that the kernel can drop. Darwin counts only unused pages, of which it keeps about 1 %. */
  reportsAvailableMemory: isLinux,
  /** The watch of a folder reports each write. Darwin's reports it when the file is closed, and only the watch of a file does so at once. */
  watchesOpenFiles: isLinux,
  /** With SO_REUSEADDR, which Node always sets, Darwin lets one program have 127.0.0.1:80 while another has 0.0.0.0:80. */
  refusesOverlappingPorts: isLinux,
} as const;

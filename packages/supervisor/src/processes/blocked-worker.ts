/** What the kernel shows of a worker whose event loop is blocked, so that its own code cannot say what it does. */

import { lstatSync, readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { attempt } from '@limpet/core';
import { parseTcpTable } from '@limpet/system';
import { namesIn } from '../base/files.ts';

export type Activity = 'snapshot' | 'debugger open' | 'debugger attached';

/** A link in /proc/<pid>/fd has this permission if the file is open for writing. */
const writable = 0o200;
/** A worker may have many thousands of sockets, and the supervisor has other work. */
const linksPerTurn = 500;

/** Node opens the file of a heap snapshot before it blocks, and SIGUSR1 opens the debugger even afterwards. Null where there is no /proc. */
export async function findActivity(pid: number, debuggerPort: number): Promise<Activity | null> {
  const targets = new Set<string>();
  for (const fd of namesIn(`/proc/${pid}/fd`)) {
    const link = `/proc/${pid}/fd/${fd}`;
    const target = attempt(() => readlinkSync(link), '');
    if (/\.heapsnapshot\b/.test(target) && attempt(() => lstatSync(link).mode, 0) & writable) return 'snapshot';
    if (targets.add(target).size % linksPerTurn === 0) await setImmediate();
  }
  const tables = ['tcp', 'tcp6'].map((name) => readFile(`/proc/${pid}/net/${name}`, 'latin1').catch(() => ''));
  const sockets = parseTcpTable((await Promise.all(tables)).join('\n'));
  const own = sockets.filter(({ port, inode }) => port === debuggerPort && targets.has(`socket:[${inode}]`));
  if (!own.some(({ state }) => state === 'listening')) return null;
  return own.some(({ state }) => state === 'established') ? 'debugger attached' : 'debugger open';
}

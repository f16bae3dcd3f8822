/** What the kernel shows of a worker whose event loop is blocked, so that its own code cannot say what it does. */

import { lstatSync, readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setImmediate } from 'node:timers/promises';
import { attempt } from '@limpet/core';
import { namesIn } from '../base/files.ts';

export type Activity = 'snapshot' | 'debugger open' | 'debugger attached';

/** Socket states in /proc/net/tcp. */
const [established, listening] = ['01', '0A'];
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
  const table = (await Promise.all(tables)).join('\n');
  const has = (state: string): boolean =>
    inodesOf(table, debuggerPort, state).some((inode) => targets.has(`socket:[${inode}]`));
  if (!has(listening)) return null;
  return has(established) ? 'debugger attached' : 'debugger open';
}

/** The sockets of any process with this local port: fields 2 (address:port in hex), 4 (state) and 10 (inode). */
export function inodesOf(table: string, port: number, state = listening): readonly string[] {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  return table.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    return fields[3] === state && fields[1]?.endsWith(suffix) === true && fields[9] !== undefined ? [fields[9]] : [];
  });
}

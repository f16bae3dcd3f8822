import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { passedFdFirst } from '../processes/bind-port.ts';
import { findOrphans } from '../run-directory/find-orphans.ts';
import { runDirectoryAt } from '../run-directory/run-directory.ts';

/** Enough to empty a full backlog. */
const refuseMs = 200;

/**
 * After a failed start, closes the connections that wait in the `count` sockets from systemd, unless earlier processes serve them.
 * Otherwise clients would hang until the app is repaired, and then requests would run that their users have long given up or repeated.
 */
export async function refuseWaiting(runDir: string, count: number): Promise<void> {
  if (findOrphans(runDirectoryAt(runDir)).living.length > 0) return;
  const servers = Array.from({ length: count }, (_, at) =>
    createServer((socket) => socket.destroy())
      .on('error', () => {})
      .listen({ fd: passedFdFirst + at }),
  );
  await sleep(refuseMs);
  for (const server of servers) server.close();
}

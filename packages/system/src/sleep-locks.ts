import { hash, randomUUID } from 'node:crypto';
import { createServer } from 'node:net';
import { readOrNull } from './resources.ts';

/*
 * How commands and a supervisor with --sleep-after agree on whether the site may fall asleep. Each side first takes its own lock, and then
 * looks for the other's, so at least one of the two sees the other.
 *
 * A lock is an abstract socket of Linux. It ends with its process, and root needs no file in the service's folders for it. Any user can take
 * one, just as any user can keep the site awake with requests. Commands of other releases take these locks too, so the names must stay.
 */

/** `awake`: a command needs the site as it is. `falling-asleep`: the supervisor is about to end. */
export type SleepLock = 'awake' | 'falling-asleep';

const prefixOf = (lock: SleepLock, runDir: string): string => `limpet-${lock}-${hash('sha256', runDir).slice(0, 32)}-`;

/** Any number of processes can hold the same lock. It is in place when this returns. */
export function takeSleepLock(lock: SleepLock, runDir: string): Disposable {
  const server = createServer((socket) => socket.destroy());
  server.listen(`\0${prefixOf(lock, runDir)}${randomUUID()}`).unref();
  return { [Symbol.dispose]: () => void server.close() };
}

export const hasSleepLock = (lock: SleepLock, runDir: string): boolean =>
  readOrNull('/proc/net/unix')?.includes(`@${prefixOf(lock, runDir)}`) === true;

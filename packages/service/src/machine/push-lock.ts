import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { accepts } from '@limpet/system';

/** In the working directory, because the path of a socket must be short. A socket is free again when its process has been killed. */
const lockFile = 'limpet-push.sock';

/** Waits until no other push is being deployed. The next one begins when the result is disposed. */
export async function lockPushes(onWait: () => void): Promise<Disposable> {
  for (;;) {
    // The others wait for the end of their connections, and this process may go on after it has released the lock.
    const lock = new DisposableStack();
    const server = createServer((waiting) => lock.adopt(waiting.on('error', () => {}).unref(), (one) => one.destroy()));
    try {
      await once(server.listen(lockFile), 'listening');
      lock.defer(() => server.close());
      return lock;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error;
    }
    await new Promise((resolve) =>
      connect(lockFile, onWait)
        .on('error', ({ code }: NodeJS.ErrnoException) => code === 'ECONNREFUSED' && rmSync(lockFile, { force: true }))
        .on('close', resolve)
        .resume(),
    );
  }
}

/** Whether a push, or a rollback to the previous release, holds the lock of this repository. */
export const isPushing = (repository: string): Promise<boolean> => accepts({ path: join(repository, lockFile) });

export const endSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** A signal also ends the build or the deploy for which this process waits. Then it has to clean up. */
export function ignoreSignals(): void {
  for (const signal of endSignals) process.on(signal, () => {});
}

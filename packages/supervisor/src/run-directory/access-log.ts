import { renameSync, statSync } from 'node:fs';
import { reasonOf } from '../base/files.ts';
import type { ProcessEnvironment } from './process-environment.ts';

/** Above this it becomes `access.log.1`. */
const bytesMax = 1024 ** 3;
const lookMs = 10_000;

/** Rotates the access log by size, in case no external tool does. `reopen` makes the balancers open the new file. */
export function limitAccessLog(
  environment: Pick<ProcessEnvironment, 'logOf' | 'warn'>,
  reopen: () => void,
): NodeJS.Timeout {
  const path = environment.logOf('access');
  return setInterval(() => {
    try {
      if ((statSync(path, { throwIfNoEntry: false })?.size ?? 0) < bytesMax) return;
      renameSync(path, `${path}.1`);
      reopen();
    } catch (error) {
      environment.warn(`${path} cannot be rotated: ${reasonOf(error)}`);
    }
  }, lookMs).unref();
}

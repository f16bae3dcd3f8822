import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import type { FromSupervisor, ToSupervisor } from '@limpet/core';

/** The listening socket, which balancers and the port holder inherit. */
export const listenFd = 3;
/** The listening socket for the redirect from plain HTTP, if configured. */
export const redirectFd = 4;

/**
 * Starts a process that inherits this one's listening sockets, for a supervisor that did not bind the port. The child is detached and has
 * no pipes, so it outlives this process; if it ends first, it is reaped here.
 */
export function spawnSibling(
  { sequence, program }: FromSupervisor & { readonly kind: 'spawn' },
  hasRedirect: boolean,
  report: (message: ToSupervisor) => void,
): void {
  const failed = (error: unknown): void => {
    const why = error instanceof Error ? error.message : String(error);
    report({ kind: 'spawned', sequence, pid: null, why });
  };
  let log: number | null = null;
  try {
    log = openSync(program.log, 'a', 0o600);
    const child = spawn(program.file, program.argv, {
      cwd: program.cwd,
      env: program.env,
      detached: true,
      stdio: ['ignore', log, log, listenFd, ...(hasRedirect ? [redirectFd] : [])],
    });
    if (child.pid === undefined) child.once('error', failed);
    else report({ kind: 'spawned', sequence, pid: child.pid, why: '' });
    child.on('error', () => {});
    child.unref();
  } catch (error) {
    failed(error);
  } finally {
    if (log !== null) closeSync(log);
  }
}

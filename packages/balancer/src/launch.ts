import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import type { Server, Socket } from 'node:net';
import { assertStarter, attempt, type FromSupervisor, messageOf, type ToSupervisor } from '@limpet/core';
import { listenFd, planDescriptors, redirectFd, restoreNonBlocking, type SocketHandle } from '@limpet/system';

/** What a balancer, or the holder of its port, is told about itself in `LIMPET_RUN`. */
export interface BalancerIdentity {
  readonly role: 'balancer' | 'holder';
  readonly name: string;
  readonly incarnation: number;
  readonly sockets: string;
  /** The folder for Node's compile cache. */
  readonly compileCache?: string;
}

/** Reads `LIMPET_RUN`; null when it is absent or for another role. Throws LIMPET_UPGRADED. */
export function parseIdentity(text: string | undefined): BalancerIdentity | null {
  const value: unknown = attempt(() => JSON.parse(text ?? ''), null);
  if (typeof value !== 'object' || value === null) return null;
  const { role, name, incarnation, sockets, compileCache } = value as { readonly [key: string]: unknown };
  if ((role !== 'balancer' && role !== 'holder') || typeof name !== 'string' || typeof sockets !== 'string')
    return null;
  assertStarter(value);
  return typeof incarnation === 'number'
    ? { role, name, incarnation, sockets, ...(typeof compileCache === 'string' && { compileCache }) }
    : null;
}

/**
 * Starts a process that inherits this one's listening sockets, for a supervisor that did not bind the port. The child is detached and has
 * no pipes, so it outlives this process; if it ends first, it is reaped here. `ports`: what this process has opened on those sockets.
 */
export function spawnSibling(
  { sequence, program }: FromSupervisor & { readonly kind: 'spawn' },
  hasRedirect: boolean,
  ports: readonly ((Server | Socket) & { readonly _handle?: SocketHandle | null })[],
  report: (message: ToSupervisor) => void,
): void {
  const failed = (error: unknown): void => {
    const why = messageOf(error);
    report({ kind: 'spawned', sequence, pid: null, why });
  };
  let log: number | null = null;
  try {
    log = openSync(program.log, 'a', 0o600);
    const child = spawn(program.file, program.argv, {
      cwd: program.cwd,
      env: program.env,
      detached: true,
      stdio: planDescriptors(log, hasRedirect ? [listenFd, redirectFd] : [listenFd]),
    });
    if (child.pid === undefined) child.once('error', failed);
    else report({ kind: 'spawned', sequence, pid: child.pid, why: '' });
    child.on('error', () => {});
    child.unref();
  } catch (error) {
    failed(error);
  } finally {
    for (const port of ports) restoreNonBlocking(port._handle);
    if (log !== null) closeSync(log);
  }
}

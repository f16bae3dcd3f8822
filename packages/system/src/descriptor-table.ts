import { closeSync } from 'node:fs';
import { attempt } from '@limpet/core';
import { readOpenFilesMax } from './resources.ts';

/*
 * Linux doubles a process's table of descriptors when it is full, and a process with threads stands still for about 10 ms each time
 * (`expand_fdtable` in fs/file.c). That would happen in a stall, when hundreds of connections are opened. Between fork and exec a process
 * has one thread, so a high descriptor that it inherits makes its table large without that pause.
 */

/** With this descriptor, the table has room for twice as many. */
const highDescriptorMax = 2_048;
/** Below this, the descriptor could be one that the process has opened itself. */
const highDescriptorMin = 256;

/** Null if the limit of open files is low, or unknown as on macOS. A child has the same limit as its parent. */
function findHighDescriptor(): number | null {
  const half = Math.floor(readOpenFilesMax() / 2);
  return Number.isFinite(half) && half >= highDescriptorMin ? Math.min(half, highDescriptorMax) : null;
}

/** The listening socket, which balancers and the port holder inherit. */
export const listenFd = 3;
/** The listening socket for the redirect from plain HTTP, if configured. */
export const redirectFd = 4;

type Descriptor = 'ignore' | number;

/** The `stdio` of a process of the cluster, with the listening sockets if it gets any. It calls `closeHighDescriptor` when it starts. */
export function planDescriptors(logFd: number, ports: readonly number[]): Descriptor[] {
  const used: Descriptor[] = ['ignore', logFd, logFd, ...ports];
  const high = findHighDescriptor();
  return high === null ? used : [...used, ...Array<'ignore'>(high - used.length).fill('ignore'), logFd];
}

/** The part of Node's handle of a socket that `restoreNonBlocking` uses. */
export interface SocketHandle {
  setBlocking?(isBlocking: boolean): number;
}

/**
 * Call right after a spawn that has passed a listening socket on. Where libuv uses posix_spawn, as on macOS, it has made the socket blocking
 * for all processes that share it (`uv__spawn_set_posix_spawn_file_actions`), and a balancer could hang in `accept`. In a Node without
 * `setBlocking`, the socket stays so until the new process opens it.
 */
export function restoreNonBlocking(handle: SocketHandle | null | undefined): void {
  handle?.setBlocking?.(false);
}

/** The table keeps its size. */
export function closeHighDescriptor(): void {
  const high = findHighDescriptor();
  if (high !== null) attempt(() => closeSync(high), undefined);
}

import { closeSync, fstatSync } from 'node:fs';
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
/** Duplicates of `listenFd`. A balancer accepts on each of them, and Node has no `dup` with which it could make them itself. */
const duplicateFds = [5, 6, 7];

type Descriptor = 'ignore' | number;

/** The `stdio` of a process of the cluster, with the listening sockets if it gets any. It calls `closeHighDescriptor` when it starts. */
export function planDescriptors(logFd: number, [port, redirect]: readonly number[]): Descriptor[] {
  const used: Descriptor[] = ['ignore', logFd, logFd];
  if (port !== undefined) used.push(port, redirect ?? 'ignore', ...duplicateFds.map(() => port));
  const high = findHighDescriptor();
  return high === null ? used : [...used, ...Array<'ignore'>(high - used.length).fill('ignore'), logFd];
}

/** The duplicates of `listenFd`. A process that an earlier release has started has none, and Node's own files have those numbers. */
export function findDuplicateFds(): readonly number[] {
  const isPort = (fd: number): boolean => fstatSync(fd).isSocket() && fstatSync(fd).ino === fstatSync(listenFd).ino;
  return attempt(() => duplicateFds.every(isPort), false) ? duplicateFds : [];
}

/** The table keeps its size. A process that an earlier release has started has no such descriptor. */
export function closeHighDescriptor(): void {
  const high = findHighDescriptor();
  if (high !== null) attempt(() => closeSync(high), undefined);
}

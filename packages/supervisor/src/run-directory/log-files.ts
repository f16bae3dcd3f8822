import { appendFileSync, renameSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { attempt, type LogLevel, messageOf } from '@limpet/core';
import { freeBytesAt } from '../base/files.ts';
import { fileBytesMax } from './output.ts';
import { runDirectoryAt } from './run-directory.ts';

/** Above this it becomes `access.log.1`. */
const accessBytesMax = 1024 ** 3;
/** On a small volume it does so at this share of the free room, but not below `bytesMin`. */
const roomShare = 1 / 8;
const bytesMin = 1024 ** 2;

function rotate(path: string, bytesMax: number): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size < bytesMin || size < Math.min(bytesMax, roomShare * freeBytesAt(path))) return false;
  renameSync(path, `${path}.1`);
  return true;
}

/** Rotates the access log by size, in case no external tool does. Returns whether it did: then the balancers must open the new file. */
export function rotateAccessLog(path: string, warn: (message: string) => void): boolean {
  try {
    return rotate(path, accessBytesMax);
  } catch (error) {
    warn(`${path} cannot be rotated: ${messageOf(error)}`);
    return false;
  }
}

/** Adds each line of `text` to the supervisor's own output file, after its time and level. On a full disk the lines are lost. */
export function logForSupervisor(runDir: string, level: LogLevel, text: string): void {
  const path = join(runDirectoryAt(runDir).logs, 'supervisor.log');
  const lines = text.split('\n').map((line) => `${new Date().toISOString()} ${level} ${line}\n`);
  attempt(() => rotate(path, fileBytesMax), false);
  attempt(() => appendFileSync(path, lines.join(''), { mode: 0o600 }), undefined);
}

/**
 * Logs an uncaught exception, and changes nothing else: Node prints it too and exits with 1, and the workers and balancers go
 * on with the last view. Returns the function that removes the handler.
 */
export function keepCrashLog(runDir: string): () => void {
  const write = (error: unknown, origin: string) => {
    const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
    logForSupervisor(runDir, 'error', `${origin}: ${text}`);
  };
  process.on('uncaughtExceptionMonitor', write);
  return () => process.off('uncaughtExceptionMonitor', write);
}

/** Only this much of the file's end is read, however long its lines are. */
const tailBytesMax = 256 * 1024;

/** The last `count` lines of a log file and its rotated copy, without terminal escape sequences; none if neither exists. */
export async function readLogTail(path: string, count: number): Promise<readonly string[]> {
  const present = await readEnd(path, tailBytesMax);
  const rotated = present.isCut ? null : await readEnd(`${path}.1`, tailBytesMax - present.bytes.length);
  const text = Buffer.concat([rotated?.bytes ?? Buffer.alloc(0), present.bytes]).toString();
  const lines = `${(rotated ?? present).isCut ? '…' : ''}${text}`.split(/\r?\n/);
  if (lines.at(-1) === '') lines.pop();
  return lines.slice(-count).map(stripVTControlCharacters);
}

async function readEnd(path: string, bytesMax: number): Promise<{ readonly bytes: Buffer; readonly isCut: boolean }> {
  await using file = await open(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return null;
    throw error;
  });
  if (file === null) return { bytes: Buffer.alloc(0), isCut: false };
  const { size } = await file.stat();
  const start = Math.max(0, size - bytesMax);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(size - start), 0, size - start, start);
  return { bytes: buffer.subarray(0, bytesRead), isCut: start > 0 };
}

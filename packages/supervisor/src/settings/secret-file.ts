import { randomBytes } from 'node:crypto';
import { closeSync, fstatSync, fsyncSync, openSync, readFileSync, writeSync } from 'node:fs';
import type { LimpetError } from '@limpet/core';

/** Makes the file with a fresh secret that nobody else can read. Throws when it exists. */
export function writeNewSecret(path: string): void {
  const fd = openSync(path, 'wx', 0o600);
  writeSync(fd, `${randomBytes(32).toString('base64url')}\n`);
  fsyncSync(fd);
  closeSync(fd);
}

/** The text of a file that only this user can read. Checks the open descriptor, so that the file cannot be swapped after the check. */
export function readPrivately(path: string, refuse: (why: string) => LimpetError): string {
  let fd: number;
  try {
    fd = openSync(path, 'r');
  } catch (error) {
    throw refuse((error as NodeJS.ErrnoException).code === 'ENOENT' ? 'it does not exist' : 'it cannot be read');
  }
  try {
    const stat = fstatSync(fd);
    if (!stat.isFile()) throw refuse('it is not a file');
    if (process.getuid !== undefined && stat.uid !== process.getuid()) throw refuse('it belongs to another user');
    if ((stat.mode & 0o077) !== 0) throw refuse(`other users can read it; run: chmod 600 ${path}`);
    return readFileSync(fd, 'utf8');
  } finally {
    closeSync(fd);
  }
}

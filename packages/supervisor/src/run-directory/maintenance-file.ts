/** `maintenance.json`. The mode is on while anything has that name. Only `limpet maintenance` writes the file, and fields may only be added. */

import { randomBytes } from 'node:crypto';
import { lstatSync, rmSync } from 'node:fs';
import { attempt } from '@limpet/core';
import { readText, replaceFile, syncFolder } from '../base/files.ts';
import type { RunDirectory } from './run-directory.ts';

/** Both fields are null if the record cannot be read. The site is then closed to its owner too. */
export interface Maintenance {
  readonly secret: string | null;
  /** In milliseconds since the epoch. */
  readonly sinceMs: number | null;
}

/** The secret goes into a URL and a cookie as it is. */
const secretPattern = /^[\w-]{22,256}$/;

/** Null if the mode is off. */
export function readMaintenance({ maintenance: path }: RunDirectory): Maintenance | null {
  const stat = attempt(() => lstatSync(path, { throwIfNoEntry: false }), null);
  if (stat === undefined) return null;
  // Reading a pipe would block. `trim` also removes a byte order mark.
  const { secret, sinceMs } = Object(stat?.isFile() && attempt(() => JSON.parse(readText(path).trim()), null));
  const isWhole = typeof secret === 'string' && secretPattern.test(secret) && Number.isFinite(sinceMs);
  return isWhole ? { secret, sinceMs } : { secret: null, sinceMs: null };
}

/** A readable record stays, so that its link goes on working. */
export function beginMaintenance(run: RunDirectory): void {
  if (readMaintenance(run)?.secret) return;
  const record: Maintenance = { secret: randomBytes(24).toString('base64url'), sinceMs: Date.now() };
  replaceFile(run.maintenance, `${JSON.stringify(record)}\n`, true);
}

export function endMaintenance(run: RunDirectory): void {
  rmSync(run.maintenance, { recursive: true, force: true });
  syncFolder(run.path);
}

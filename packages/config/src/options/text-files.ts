import { closeSync, openSync, readSync } from 'node:fs';
import { createRequire } from 'node:module';
import { LimpetError } from '@limpet/core';
import type * as dotenv from 'dotenv';
import { show } from '../parsing/fields.ts';
import { kib, mib } from '../parsing/quantities.ts';

/** The largest configuration file or environment file. */
export const textBytesMax = mib;
/** Linux starts no program with a longer variable or argument (MAX_ARG_STRLEN). The name, the `=` and a final NUL count too. */
const variableBytesMax = 128 * kib;

/** Reads no more than `textBytesMax`, also from a pipe or a device, whose size is unknown. Throws if there is more, or if it is not UTF-8. */
export function readText(path: string): string {
  const bytes = Buffer.allocUnsafe(textBytesMax + 1);
  const fd = openSync(path, 'r');
  try {
    for (let length = 0; length < bytes.length; ) {
      const count = readSync(fd, bytes, length, bytes.length - length, null);
      if (count === 0) return decodeText(bytes.subarray(0, length));
      length += count;
    }
  } finally {
    closeSync(fd);
  }
  throw new Error(`it is larger than ${textBytesMax / mib} MiB`);
}

/** The text without a byte order mark, and with the line ends of Unix. */
function decodeText(bytes: Uint8Array): string {
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes).replace(/\r\n?/g, '\n');
  } catch {
    throw new Error('its encoding is not UTF-8: save it as UTF-8');
  }
}

/** Only `--env-file` needs the parser, so no other command loads it. */
function parseVariables(text: string): Readonly<Record<string, string>> {
  const { parse }: typeof dotenv = createRequire(import.meta.url)('dotenv');
  return parse(text);
}

/**
 * Later files override earlier ones. Throws LIMPET_ENV_FILE. Unlike later versions, Node 20 also handles an `--env-file` after the script
 * name: it loads the file into this process, or exits with code 9 if it is missing.
 */
export async function readEnvFiles(files: readonly string[]): Promise<Readonly<Record<string, string>>> {
  return Object.assign({}, ...files.map(readEnvFile));
}

/** Throws LIMPET_ENV_FILE. */
export function readEnvFile(file: string): Readonly<Record<string, string>> {
  try {
    const variables = parseVariables(readText(file));
    for (const [name, value] of Object.entries(variables)) assertPassable(name, value);
    return variables;
  } catch (error) {
    throw new LimpetError('LIMPET_ENV_FILE', { file, why: explain(error as NodeJS.ErrnoException) }, error);
  }
}

/** The message omits the value, which may be a secret. */
function assertPassable(name: string, value: string): void {
  const variable = `${name}=${value}`;
  if (variable.includes('\0')) throw new Error(`${show(name)} has a NUL character, which no process can be given`);
  if (Buffer.byteLength(variable) < variableBytesMax) return;
  throw new Error(
    `${show(name)} is too large to pass to a worker: a variable must have less than ${variableBytesMax / kib} KiB, so let the app read this value from a file`,
  );
}

function explain({ code, message }: NodeJS.ErrnoException): string {
  if (code === 'ENOENT') return 'it does not exist';
  if (code === 'EACCES') return 'this user may not read it';
  return code === 'EISDIR' ? 'it is a folder' : message;
}

import { closeSync, openSync, readSync } from 'node:fs';
import { parseEnv } from 'node:util';
import { LimpetError } from '@limpet/core';
import { show } from '../parsing/fields.ts';
import { kib, mib } from '../parsing/quantities.ts';

/** The largest configuration file or environment file. */
export const textBytesMax = mib;
/** Linux starts no program with a longer variable or argument (MAX_ARG_STRLEN). The name, the `=` and a final NUL count too. */
const variableBytesMax = 128 * kib;

/** Reads no more than `textBytesMax`, also from a pipe or a device, whose size is unknown. Throws if there is more. */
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

/** The text of a file as editors save it: in UTF-8 or, from Windows, in UTF-16, with or without a byte order mark, with any line ends. */
export function decodeText(bytes: Uint8Array): string {
  const [first, second] = bytes;
  const isWide = (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);
  const encoding = isWide ? (first === 0xff ? 'utf-16le' : 'utf-16be') : 'utf-8';
  return new TextDecoder(encoding).decode(bytes).replace(/\r\n?/g, '\n');
}

/** Matches a name and its value. A quoted value may span lines. No two neighbouring parts match the same blanks, so its time is linear. */
const assignment =
  /(?<![^\n])[ \t]*(?:export[ \t]+)?(?:([\w.-]+):[ \t]|([^\s=#][^=\n]*)=)[ \t]*((?:"[^"]*"|'[^']*'|`[^`]*`)?[^\n]*)/g;

/**
 * Parses a `.env` file. Node parses each assignment separately, because Node 20 drops the variable after a line that has only spaces or no
 * `=`.
 */
export function parseVariables(text: string): Readonly<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const [, before = '', name = before, value] of text.matchAll(assignment))
    Object.assign(variables, parseEnv(`${name.trimEnd()}=${value}\n`));
  return variables;
}

/**
 * Later files override earlier ones. Throws LIMPET_ENV_FILE. Unlike later versions, Node 20 also handles an `--env-file` after the script
 * name: it loads the file into this process by the same rules, or exits with code 9 if it is missing.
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

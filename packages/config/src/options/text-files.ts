import { readSync } from 'node:fs';
import { LimpetError } from '@limpet/core';
import { openDescriptor } from '@limpet/system';
import { parse } from 'dotenv';
import { show } from '../parsing/fields.ts';
import { kib, mib } from '../parsing/quantities.ts';

/** The largest configuration file or environment file. */
export const textBytesMax = mib;
/** Linux starts no program with a longer variable or argument (MAX_ARG_STRLEN). The name, the `=` and a final NUL count too. */
const variableBytesMax = 128 * kib;

/** dotenv's time grows with the square of this number. */
const blankLinesMax = 1_000;

/** What a byte becomes that is not UTF-8. */
export const undecoded = '\ufffd';
export const notUtf8 = 'is not UTF-8: save the file as UTF-8';

/**
 * Reads no more than `textBytesMax`, also from a pipe or a device, whose size is unknown, and throws if there is more. A comment may have
 * any encoding, so the caller has to look for `undecoded` in what it uses.
 */
export function readText(path: string): string {
  const bytes = Buffer.allocUnsafe(textBytesMax + 1);
  using file = openDescriptor(path, 'r');
  for (let length = 0; length < bytes.length;) {
    const count = readSync(file.fd, bytes, length, bytes.length - length, null);
    if (count === 0) return decodeText(bytes.subarray(0, length));
    length += count;
  }
  throw new Error(`it is larger than ${textBytesMax / mib} MiB`);
}

/** The text without a byte order mark, and with the line ends of Unix. */
function decodeText(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes);
  // Nothing of UTF-16 would be taken for a name.
  if (/^(?:\ufffd{2}|.?\0)/s.test(text)) throw new Error(`its encoding ${notUtf8}`);
  return text.replace(/\r\n?/g, '\n');
}

function parseVariables(text: string): Readonly<Record<string, string>> {
  for (const [blanks] of text.matchAll(/\s{2,}/g))
    if (blanks.length > blankLinesMax && blanks.split(/[\n\u2028\u2029]/).length - 2 > blankLinesMax)
      throw new Error(`it has more than ${blankLinesMax} blank lines in a row: remove them`);
  const variables = parse(text);
  // dotenv skips a line whose name has not decoded, and reads it with a letter in that place.
  const spelt = text.includes(undecoded) ? parse(text.replaceAll(undecoded, '_')) : variables;
  const damaged = Object.keys(spelt).find((name) => spelt[name] !== variables[name]);
  if (damaged !== undefined) throw new Error(`the variable ${show(damaged)} has text that ${notUtf8}`);
  return variables;
}

/** Later files override earlier ones. Throws LIMPET_ENV_FILE. */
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
  if (variable.includes('\0'))
    throw new Error(`${show(name)} has a NUL character, which cannot be passed to a process`);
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

import fs from 'node:fs';
import { dirname, relative, resolve, sep } from 'node:path';
import { printable, shellWord } from '@limpet/core';
import { warnOnce } from '@limpet/session';
import { onFileCall } from './file-calls.ts';

/** Streams and most other functions of `node:fs` call one of these. */
const watched = ['open', 'readFile', 'writeFile', 'appendFile', 'mkdir', 'mkdtemp', 'rename', 'copyFile', 'unlink'];

function isDenied(path: string): boolean {
  try {
    fs.accessSync(path, fs.constants.R_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EACCES';
  }
}

function report(service: string, folder: string, error: unknown): void {
  const { code, syscall, path, dest = path } = Object(error) as NodeJS.ErrnoException & { dest?: string };
  if ((code !== 'EACCES' && code !== 'EROFS') || typeof dest !== 'string') return;
  const file = relative(folder, resolve(dest));
  if (file.split(sep)[0] === '..') return;
  const install = `limpet service install --name ${service}`;
  if (isDenied(dest)) {
    warnOnce('LIMPET_FILE_CLOSED', printable(`the app may not read ${file}. To allow it, run as root: ${install}`));
    return;
  }
  const wanted = syscall === 'mkdir' || dirname(file) === '.' ? file : dirname(file);
  const text = `the app may not write ${file}. To allow it, run as root: ${install} --writable ${shellWord(wanted)}`;
  warnOnce('LIMPET_FILE_READ_ONLY', printable(text));
}

/** Warns with the remedy when the system first refuses the app a file in its folder. Many packages, such as dotenv, hide that error. */
export function reportRefusedFiles(service: string, folder: string): void {
  for (const name of watched) onFileCall(name, () => (error) => report(service, folder, error));
}

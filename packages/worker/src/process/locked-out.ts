import fs from 'node:fs';
import { relative, resolve } from 'node:path';
import { onFileCall } from './file-calls.ts';

/** Whether the file is unreadable, and has the mode that `limpet service install` recorded when it closed the file to other users. */
function isLockedOut(service: string, file: string, path: string): boolean {
  try {
    const { modes } = JSON.parse(fs.readFileSync(`/var/lib/${service}/closed.json`, 'utf8'));
    if (modes[file] === (fs.statSync(path).mode & 0o7777)) fs.accessSync(path, fs.constants.R_OK);
    return false;
  } catch (error) {
    const { code, syscall } = error as NodeJS.ErrnoException;
    return code === 'EACCES' && syscall === 'access';
  }
}

/**
 * Fails the app's start if it cannot read a file that the install has closed. `sed -i` keeps a file's mode, but not the group that the
 * install gave it. dotenv hides the error, so the app would serve with its fallback secrets.
 */
export function failStartIfLockedOut(service: string, folder: string, isStarting: () => boolean): void {
  let isChecking = false;
  const check = (error: unknown): void => {
    const { code, path } = Object(error) as NodeJS.ErrnoException;
    if (code !== 'EACCES' || typeof path !== 'string' || isChecking || !isStarting()) return;
    const file = relative(folder, resolve(path));
    // The check reads a file too, and may be refused.
    isChecking = true;
    if (isLockedOut(service, file, path)) {
      const remedy = `To allow it, run as root: limpet service install --name ${service}`;
      process.stderr.write(`LIMPET_FILE_CLOSED: the app may not read ${file}. ${remedy}\n`);
      process.exit(1);
    }
    isChecking = false;
  };
  for (const name of ['open', 'readFile']) onFileCall(name, () => check);
}

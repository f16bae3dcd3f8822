import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Keeps keys, the admin token and saved sessions out of git. `names`: all that Limpet writes in `folder`, also with a suffix
 * (`views.json.new`). With `--run-dir .` there are files of the user, too: then only Limpet's are ignored. A `.gitignore` that is there
 * already stays as it is.
 */
export function writeIgnoreFile(folder: string, names: readonly string[]): void {
  const isOurs = (present: string): boolean => names.some((name) => present === name || present.startsWith(`${name}.`));
  const lines = readdirSync(folder).every(isOurs) ? ['*'] : names.flatMap((name) => [`/${name}`, `/${name}.*`]);
  try {
    writeFileSync(join(folder, '.gitignore'), `${lines.join('\n')}\n`, { flag: 'wx' });
  } catch {
    // The file exists, or the folder is not writable, which later writes will report.
  }
}

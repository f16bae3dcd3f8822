import fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { modeOf, onFileCall, toPath } from '../process/file-calls.ts';
import { endTrial } from './end-trial.ts';
import { isLoaderCache } from './loaders.ts';

/** The functions that change files, with the positions of the arguments that name what they change. */
const changers: Readonly<Record<string, readonly number[]>> = {
  ...Object.fromEntries(
    'appendFile writeFile truncate mkdir rm rmdir unlink chmod lchmod chown lchown utimes lutimes'
      .split(' ')
      .map((name) => [name, [0]]),
  ),
  rename: [0, 1],
  copyFile: [1],
  cp: [1],
  link: [1],
  symlink: [1],
};
const readers = [
  'readFile',
  'readdir',
  'opendir',
  'stat',
  'lstat',
  'statfs',
  'access',
  'exists',
  'realpath',
  'readlink',
  'watch',
];

const lockPattern = /(?:^|[^a-z])(?:lock(?:file|ed)?|pid(?:file)?)(?:[^a-z]|$)/i;
const codePattern = /\/node_modules\/|\.[cm]?[jt]s$|\/(?:(?:package|pnpm)-lock\.\w+|(?:yarn|bun)\.lock)$/;

const { existsSync } = fs;

/**
 * Leaves out every change of a file, and reports success. The trial ends when the app would notice that, or would see the lock of the
 * process that serves.
 */
export function guardFiles(scratch: string): void {
  const unchanged = new Set<string>();
  const isUnchanged = (path: string): boolean => unchanged.has(path) || (path !== '/' && isUnchanged(dirname(path)));
  const read = (path: string | null): undefined => {
    if (path === null || isLoaderCache(path)) return;
    if (unchanged.size > 0 && isUnchanged(path)) endTrial(`read ${path}, which a trial may not change`);
    if (lockPattern.test(basename(path)) && !codePattern.test(path) && existsSync(path))
      endTrial(`read the lock ${path}`);
  };
  for (const name of readers) onFileCall(name, ({ args }) => read(toPath(args[0])));
  for (const [name, positions] of Object.entries(changers))
    onFileCall(name, (call): undefined => {
      // A descriptor can only be one that is read, or one of a scratch file.
      const paths = positions.flatMap((at) => toPath(call.args[at]) ?? []);
      if (paths.every(isLoaderCache)) return;
      for (const path of paths) if (name !== 'mkdir' || !existsSync(path)) unchanged.add(path);
      call.isSkipped = true;
    });
  let opened = 0;
  onFileCall('open', (call): undefined => {
    const [path, mode] = [toPath(call.args[0]), modeOf(call.args[1])];
    if (path === null || isLoaderCache(path)) return;
    if (mode === 'read') return read(path);
    if (mode === 'both') endTrial(`opened ${path} to change it`);
    unchanged.add(path);
    opened += 1;
    call.args = [join(scratch, `written-${opened}`), 'w', ...call.args.slice(2)];
  });
  for (const name of ['mkdtemp', 'mkdtempDisposable']) onFileCall(name, () => endTrial('made a temporary folder'));
  // Node looks for modules without these functions, so it may miss one that the app has just generated.
  process.on('uncaughtExceptionMonitor', (error: NodeJS.ErrnoException) => {
    const missed = [...unchanged].find((path) => String(error?.message).includes(basename(path).split('.')[0] || path));
    if (/MODULE_NOT_FOUND$/.test(String(error?.code)) && missed !== undefined && !existsSync(missed))
      endTrial(`loaded ${missed}, which a trial may not write`);
  });
}

import fs from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { wrap } from '../process/overwritten-files.ts';

/** Ends the trial without a fault. `reached` completes "the app has run until it …". */
export type EndTrial = (reached: string) => never;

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
  'access',
  'exists',
  'realpath',
  'readlink',
  'watch',
];

const lockPattern = /(?:^|[^a-z])(?:lock(?:file|ed)?|pid(?:file)?)(?:[^a-z]|$)/i;
const codePattern = /\/node_modules\/|\.[cm]?[jt]s$|\/(?:(?:package|pnpm)-lock\.\w+|(?:yarn|bun)\.lock)$/;

const { existsSync } = fs;
const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;

/** Null for a descriptor, which can only be one that is read or one of a scratch file. */
function pathOf(file: unknown): string | null {
  if (file instanceof URL) return fileURLToPath(file);
  return typeof file === 'string' || file instanceof Uint8Array ? resolve(Buffer.from(file).toString()) : null;
}

function modeOf(flags: unknown): 'read' | 'write' | 'both' {
  if (typeof flags === 'string') return flags.includes('+') ? 'both' : flags.includes('r') ? 'read' : 'write';
  if (typeof flags !== 'number' || (flags & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)) === 0) return 'read';
  return (flags & O_WRONLY) === 0 ? 'both' : 'write';
}

/** Wraps the three forms of a function of `node:fs`. `change` returns the arguments for it, or null to report success without a call. */
function wrapForms(name: string, change: (args: unknown[]) => unknown[] | null): void {
  const skips: readonly [object, string, (args: unknown[]) => unknown][] = [
    [fs, `${name}Sync`, () => undefined],
    [fs, name, (args) => process.nextTick(args.at(-1) as () => void, null)],
    [fs.promises, name, async () => {}],
  ];
  for (const [module, key, skip] of skips) {
    if (typeof Reflect.get(module, key) !== 'function') continue;
    wrap(module, key, (call, args) => {
      const changed = change(args);
      return changed === null ? skip(args) : call(changed);
    });
  }
}

/**
 * Leaves out every change of a file, and reports success. The trial ends when the app would notice that, or would see the lock of the
 * process that serves.
 */
export function guardFiles(scratch: string, end: EndTrial): void {
  const unchanged = new Set<string>();
  const isUnchanged = (path: string): boolean => unchanged.has(path) || (path !== '/' && isUnchanged(dirname(path)));
  const read = (args: unknown[]): unknown[] => {
    const path = pathOf(args[0]);
    if (path === null) return args;
    if (unchanged.size > 0 && isUnchanged(path)) end(`read ${path}, which a trial may not change`);
    if (lockPattern.test(basename(path)) && !codePattern.test(path) && existsSync(path)) end(`read the lock ${path}`);
    return args;
  };
  for (const name of readers) wrapForms(name, read);
  for (const [name, positions] of Object.entries(changers))
    wrapForms(name, (args) => {
      const paths = positions.flatMap((at) => pathOf(args[at]) ?? []);
      if (paths.length === 0) return args;
      for (const path of paths) if (name !== 'mkdir' || !existsSync(path)) unchanged.add(path);
      return null;
    });
  let opened = 0;
  wrapForms('open', (args) => {
    const [path, mode] = [pathOf(args[0]), modeOf(args[1])];
    if (path === null || mode === 'read') return read(args);
    if (mode === 'both') end(`opened ${path} to change it`);
    unchanged.add(path);
    opened += 1;
    return [join(scratch, `written-${opened}`), 'w', ...args.slice(2)];
  });
  for (const name of ['mkdtemp', 'mkdtempDisposable']) wrapForms(name, () => end('made a temporary folder'));
  // Node looks for modules without these functions, so it may miss one that the app has just generated.
  process.on('uncaughtExceptionMonitor', (error: NodeJS.ErrnoException) => {
    const missed = [...unchanged].find((path) => String(error?.message).includes(basename(path).split('.')[0] || path));
    if (/MODULE_NOT_FOUND$/.test(String(error?.code)) && missed !== undefined && !existsSync(missed))
      end(`loaded ${missed}, which a trial may not write`);
  });
}

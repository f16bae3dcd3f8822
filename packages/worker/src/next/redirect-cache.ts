import fs from 'node:fs';
import { dirname, join } from 'node:path';
import { type FileCall, onFileCall } from '../process/file-calls.ts';
import { openCacheFolder } from './cache-folders.ts';

/*
 * Next.js saves revalidated pages, fetched data and scaled images inside its build, which a service's user cannot write. Opening those
 * folders would not do: `next build` deletes `server/` with its permissions, and it reads and writes `cache/`, often as root. So the writes
 * go to a folder that only the app uses, and a read takes the build's file until that folder has a newer one.
 */

/** Relative to the build. */
const cachePattern = /^(?:server\/route-cache|cache\/(?:images|fetch-cache))(?:\/|$)/;
/** Versions without `route-cache` save a page beside its code. */
const pageFolderPattern = /^server\/(?:app|pages)(?:\/|$)/;
const pageFilePattern = /^server\/(?:app|pages)\/.*\.(?:html|rsc|meta|body|json)$/;

/** The functions of `node:fs` with which Next.js uses its caches, and where each does so outside `cachePattern`. */
const calls: readonly { readonly names: readonly string[]; readonly isRead: boolean; readonly pages?: RegExp }[] = [
  { names: ['readFile', 'stat', 'exists'], isRead: true, pages: pageFilePattern },
  { names: ['readdir', 'statfs'], isRead: true },
  { names: ['writeFile'], isRead: false, pages: pageFilePattern },
  { names: ['mkdir'], isRead: false, pages: pageFolderPattern },
  { names: ['rename', 'link', 'rm', 'unlink'], isRead: false },
];

/** Whether the folder is a build of Next.js in which this process cannot save a page. */
export function isReadOnlyBuild(folder: string): boolean {
  if (!fs.existsSync(join(folder, 'routes-manifest.json'))) return false;
  try {
    fs.accessSync(join(folder, 'server'), fs.constants.W_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ENOENT';
  }
}

/** Call it before Next.js is loaded, which keeps references to the functions. */
export function redirectNextCache(runDir: string): void {
  /** By the build's path as Next.js names it. Null for a build that needs none. */
  const folders = new Map<string, string | null>();
  // Next.js reads this file at its start, wherever `distDir` or the standalone output has put the build.
  onFileCall('readFile', ({ args: [file] }) => {
    if (typeof file !== 'string' || !file.endsWith('/BUILD_ID') || folders.has(dirname(file))) return;
    const build = dirname(file);
    if (!fs.existsSync(file)) return;
    // First, because opening the folder reads BUILD_ID too.
    folders.set(build, null);
    try {
      if (isReadOnlyBuild(build)) folders.set(build, openCacheFolder(runDir, build));
    } catch (error) {
      // A full disk must not keep the site from starting.
      process.stderr.write(`limpet: Next.js cannot save its caches until the next restart: ${error}\n`);
    }
  });
  for (const { names, isRead, pages } of calls) {
    const redirect = (file: unknown): unknown => {
      if (typeof file !== 'string') return file;
      for (const [build, folder] of folders) {
        if (folder === null || !file.startsWith(`${build}/`)) continue;
        const path = file.slice(build.length + 1);
        if (!cachePattern.test(path) && !pages?.test(path)) continue;
        return !isRead || fs.existsSync(join(folder, path)) ? join(folder, path) : file;
      }
      return file;
    };
    for (const name of names) {
      const pathCount = name === 'rename' || name === 'link' ? 2 : 1;
      onFileCall(name, (call: FileCall) => {
        if (folders.size > 0) call.args = call.args.map((arg, at) => (at < pathCount ? redirect(arg) : arg));
      });
    }
  }
}

import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { join } from 'node:path';

/*
 * Each build of Next.js that the app cannot write has a cache folder in the run directory. The folder mirrors the layout of the build, and
 * has a symlink `build` to it.
 */

export interface CacheFolder {
  readonly path: string;
  /** Null if that build has been replaced or deleted. */
  readonly build: string | null;
}

const cachesOf = (runDir: string): string => join(runDir, 'next-cache');

/** `generateBuildId` can give every build the same id, so the time counts too. A backup keeps only its seconds. Throws without a build. */
function nameOf(build: string): string {
  const file = join(build, 'BUILD_ID');
  const builtAt = Math.floor(fs.statSync(file).mtimeMs / 1_000);
  return createHash('sha256').update(`${build}\0${builtAt}\0`).update(fs.readFileSync(file)).digest('hex').slice(0, 16);
}

export function listCacheFolders(runDir: string): readonly CacheFolder[] {
  const caches = cachesOf(runDir);
  return (fs.existsSync(caches) ? fs.readdirSync(caches) : []).map((name) => {
    const path = join(caches, name);
    try {
      const build = fs.readlinkSync(join(path, 'build'));
      return { path, build: nameOf(build) === name ? build : null };
    } catch {
      return { path, build: null };
    }
  });
}

/** Returns the folder for the build as it is now, and begins to delete the folders of replaced builds. */
export function openCacheFolder(runDir: string, build: string): string {
  const real = fs.realpathSync(build);
  const own = join(cachesOf(runDir), nameOf(real));
  fs.mkdirSync(own, { recursive: true });
  try {
    fs.symlinkSync(real, join(own, 'build'));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  // A worker of that build may still be writing. The next start deletes what is left.
  for (const { path, build: present } of listCacheFolders(runDir))
    if (present === null && path !== own) fs.promises.rm(path, { recursive: true, force: true }).catch(() => {});
  return own;
}

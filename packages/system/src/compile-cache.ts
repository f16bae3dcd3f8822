import { lstatSync, readdirSync, rmSync } from 'node:fs';
import module from 'node:module';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';

/** Node removes no entry, and each release folder adds one for each of its modules. Above this number the cache begins anew. */
const cacheEntriesMax = 10_000;

/**
 * Lets a restarted worker or balancer load its modules without compiling them again. A cache that the operator has set with NODE_COMPILE_CACHE, or
 * disabled with NODE_DISABLE_COMPILE_CACHE, stays as it is.
 */
export function enableCompileCache(folder: string | undefined): void {
  // V8 reports less precise coverage for cached code.
  if (folder === undefined || process.env.NODE_V8_COVERAGE || module.getCompileCacheDir() !== undefined) return;
  module.enableCompileCache(folder);
  const entries = module.getCompileCacheDir();
  if (entries === undefined) return;
  try {
    const names = readdirSync(entries);
    if (names.length > cacheEntriesMax) for (const name of names) rmSync(join(entries, name), { force: true });
  } catch {
    // A cache that cannot be used only makes the start slower.
  }
}

/**
 * The same for a supervisor, which loads its code before it has opened the run directory. So the directory must exist already, and be
 * closed to other users. Root gets no cache, because it may have to run the app as somebody else.
 *
 * @public bin/limpet.js calls it.
 */
export function enableSupervisorCache(runDir: string | undefined): void {
  const uid = process.getuid?.();
  if (!runDir || !uid) return;
  try {
    const stat = lstatSync(runDir);
    if (stat.isDirectory() && stat.uid === uid && (stat.mode & 0o022) === 0)
      enableCompileCache(join(runDir, 'compile-cache'));
  } catch {
    // The start reports a run directory that cannot be used.
  }
}

/**
 * Call before any flag of V8 changes. V8 would then refuse the compiled code that Node has for its own modules, and `compileEagerly` would
 * compile all their functions. `names` are separated by blanks.
 */
export function loadBuiltins(names: string): void {
  for (const name of names.split(' ')) process.getBuiltinModule(name);
}

/** V8 compiles a function at its first call, which would make the first users wait. The functions that `load` loads are compiled at once. */
export async function compileEagerly<Loaded>(load: () => Promise<Loaded>): Promise<Loaded> {
  setFlagsFromString('--no-lazy');
  try {
    return await load();
  } finally {
    setFlagsFromString('--lazy');
  }
}

/** Call when the app has loaded. Node itself writes the cache only at an exit, which a killed worker never reaches. */
export const flushCompileCache = (): void => module.flushCompileCache();

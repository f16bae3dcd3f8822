import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { trackExchanges } from '@limpet/session';

/** These load the code of a page during its first request. */
const lazyPackages = ['next', 'astro', 'nuxt', 'nitro', 'nitropack', '@sveltejs/kit'];

/**
 * `getSession()` finds only requests that began after it was loaded. For an app on such a framework, the worker therefore tracks requests
 * from its start. Other apps are spared the cost of AsyncLocalStorage.
 */
export function prepareLazyFramework(): void {
  if (usesLazyFramework(process.argv[1] ?? '', process.cwd())) trackExchanges();
}

/** Judges by the package of the entry file, and by that of the working directory: `next start` has its entry in `node_modules`. */
export const usesLazyFramework = (entry: string, cwd: string): boolean =>
  isInLazyPackage(dirname(resolve(cwd, entry))) || isInLazyPackage(cwd);

function isInLazyPackage(folder: string): boolean {
  // A build of Nitro has a package.json of its own, without the framework, and nitro.json one folder above it.
  if (existsSync(join(dirname(folder), 'nitro.json'))) return true;
  const manifest = join(folder, 'package.json');
  if (!existsSync(manifest)) return dirname(folder) !== folder && isInLazyPackage(dirname(folder));
  try {
    const { dependencies, devDependencies } = JSON.parse(new TextDecoder().decode(readFileSync(manifest)));
    return lazyPackages.some((name) => name in { ...dependencies, ...devDependencies });
  } catch {
    // Node reports a broken package.json itself, if it matters.
    return false;
  }
}

import { globSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isReadOnlyBuild } from './redirect-cache.ts';

/** A build in the command's folder, whatever its `distDir`, or in a package below it. */
const buildPatterns = ['{*,.*}/BUILD_ID', '{*,apps/*,packages/*}/.next/BUILD_ID'];

/**
 * The variables for a command of `--as-is` in `folder`. Limpet loads nothing into such a command, unless it has a build of Next.js that would
 * otherwise forget its caches.
 */
export function withNextCache(variables: NodeJS.ProcessEnv, folder: string, runDir: string): NodeJS.ProcessEnv {
  if (!globSync(buildPatterns, { cwd: folder }).some((file) => isReadOnlyBuild(join(folder, dirname(file)))))
    return variables;
  const preload = `--require=${JSON.stringify(fileURLToPath(new URL('next-cache.cjs', import.meta.url)))}`;
  return {
    ...variables,
    LIMPET_NEXT_RUN_DIR: runDir,
    NODE_OPTIONS: `${preload} ${variables.NODE_OPTIONS ?? ''}`.trim(),
  };
}

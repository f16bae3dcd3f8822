import { existsSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';

/* Knows the files that Next.js makes. They belong to one build, so they are never data, and releases never share them. */

/** Relative to the build. Apps keep uploads and databases in other places below it, such as `standalone/uploads`. */
const ownPattern =
  /^(?:|static|standalone|standalone\/(?:server\.js|package\.json)|BUILD_ID|trace[^/]*|(?:[^/]*manifest|required-server-files|export-[a-z]+|package|[^/]+\.nft)\.js(?:on)?|(?:cache(?!\/uploads?\b)|server|build|dev|types|diagnostics|node_modules|static\/(?:chunks|css|media))(?:\/.*)?)$/s;
/** An app that names files from `__dirname` writes them among the server's code. */
const ownServerFilePattern = /^server\/(?:route-cache\/|.*\.(?:[cm]?js|map|json|html|rsc|meta|body|wasm|node)$)/s;

/** `distDir` can give a build any name. */
const isBuild = (folder: string): boolean =>
  basename(folder) === '.next' || ['BUILD_ID', 'routes-manifest.json'].every((name) => existsSync(join(folder, name)));

/** The path relative to the innermost build of Next.js that has it, or null. `path` is relative to `root`. */
export function pathInNextBuild(root: string, path: string): string | null {
  const build = foldersFrom(path).find((folder) => folder !== '.' && isBuild(join(root, folder)));
  return build === undefined ? null : relative(build, path);
}

/** Whether the path is a build of Next.js, or one of the files and folders that Next.js makes there. */
export function isNextOutput(root: string, path: string): boolean {
  const inside = pathInNextBuild(root, path);
  return inside !== null && ownPattern.test(inside) && !/\.(?:db3?|sqlite3?)(?:-\w+)?$/i.test(inside);
}

/** The same for a file that has been found there. In doubt it is the app's. */
export function isNextFile(root: string, path: string): boolean {
  if (!isNextOutput(root, path)) return false;
  const inside = pathInNextBuild(root, path) ?? '';
  return !inside.startsWith('server/') || ownServerFilePattern.test(inside);
}

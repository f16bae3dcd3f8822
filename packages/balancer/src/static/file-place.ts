// Where a name in a folder of `--static` really is, and whether a visitor may have put a file there.
import { realpathSync } from 'node:fs';
import type { StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';

/** A name in one of the plan's folders. Its URL has the path `prefix + rest`. */
export interface FileName {
  readonly plan: StaticPlan;
  readonly prefix: string;
  readonly folder: string;
  /** The path below the folder. It begins with a slash. */
  readonly rest: string;
}

export interface FilePlace {
  readonly realPath: string;
  /** The real path of the name's folder. */
  readonly ownRoot: string;
  /** The real path below the folder that has it. Null if a symlink leads out of all folders. */
  readonly belowRoot: string | null;
  /** Why the plan withholds it. */
  readonly whyWithheld: string | undefined;
  readonly isUpload: boolean;
}

export const isInside = (path: string, folder: string): boolean =>
  `${path}/`.startsWith(folder === '/' ? '/' : `${folder}/`);

export const realOf = (path: string): string => attempt(() => realpathSync.native(path), path);

const inUploads = /\/uploads\//i;

/** Resolves the symlinks. Throws if the file is missing. */
export function locate({ plan, prefix, folder, rest }: FileName): FilePlace {
  // The folder is resolved only once, because a deploy may move its symlink at any moment.
  const ownRoot = realpathSync.native(folder);
  const place = ownRoot + rest;
  const realPath = realpathSync.native(place);
  const [root] = [ownRoot, ...plan.folders.map((one) => realOf(one.folder)), ...listSharedParts(plan, ownRoot)]
    .filter((one) => isInside(realPath, one))
    .sort((one, other) => other.length - one.length);
  const isBelow = (named: string): boolean =>
    [folder + rest, place].some((one) => isInside(one, named)) || isInside(realPath, realOf(named));
  // Without an app, a folder named `uploads` is a chapter of a manual.
  const names = plan.isAlone ? [`${prefix}/`] : [prefix + rest, realPath.slice(root?.lastIndexOf('/'))];
  return {
    realPath,
    ownRoot,
    belowRoot: root === undefined ? null : realPath.slice(root === '/' ? 0 : root.length),
    whyWithheld: plan.withheld.find((one) => isBelow(one.path))?.why,
    isUpload: names.some((one) => inUploads.test(one)) || plan.sandboxed.some(isBelow),
  };
}

/**
 * A release's `public/uploads` is a symlink to `shared/public/uploads`. So `shared/public` is a part of the folder `public`, and has only
 * what was moved out of it.
 */
function listSharedParts({ sandboxed }: StaticPlan, root: string): readonly string[] {
  const names = root.split('/').slice(1);
  const endings = names.map((_, at) => names.slice(at).join('/'));
  return sandboxed
    .filter((path) => path.endsWith('/shared'))
    .flatMap((path) => endings.map((ending) => `${realOf(path)}/${ending}`));
}

import { delimiter, dirname, join } from 'node:path';
import { attempt } from '@limpet/core';
import { readPresent } from '../machine/changes.ts';
import { type Account, asUser, systemPath, tryProgramAs } from '../machine/machine.ts';
import { describeMissingManager, findProject, missingLockFile } from '../push/package-manager.ts';
import { digestOf, stateFolderOf } from '../records/installed-services.ts';
import { foldersUpTo } from '../releases/app-dir.ts';
import type { ServiceFile } from '../systemd/service-files.ts';
import type { InstallContext } from './install-context.ts';

/* Only a pre-receive hook can make `git push` fail. Limpet 4.0.0 and earlier have written the same text as a post-receive hook. */

export interface HookPlace {
  readonly path: string;
  /** Limpet's own hook under the other name, which would deploy each push a second time. */
  readonly obsolete: string | null;
}

/** Chooses the name of the hook, so that exactly one hook deploys, and none that a person has written is replaced. */
export function placeHook(
  { installed, changes }: InstallContext,
  { path: pre, text }: ServiceFile,
  account: Account,
): HookPlace {
  const post = join(dirname(pre), 'post-receive');
  const kindOf = (path: string): 'missing' | 'own' | 'edited' | 'unrelated' => {
    const present = asUser(account, () => readPresent(path));
    if (present === null) return 'missing';
    if (present === text || digestOf(present) === installed?.digests[path]) return 'own';
    return installed?.digests[path] !== undefined || /^[^#\n]*\sreceive\s/m.test(present) ? 'edited' : 'unrelated';
  };
  const [preKind, postKind] = [kindOf(pre), kindOf(post)];
  const obstacle = [
    preKind === 'unrelated' && `${pre} is your own hook. Move its checks into an update hook`,
    preKind === 'missing' && postKind === 'edited' && `${post} was changed by hand. Delete that file`,
  ].find(Boolean);
  if (!obstacle) return { path: pre, obsolete: postKind === 'own' ? post : null };
  changes.say(`note: git push reports success even for a refused push, because ${obstacle}, and install again`);
  return { path: post, obsolete: preKind === 'own' ? pre : null };
}

/** Warns if a push of the present code could not be built. */
export function warnOfBuild({ plan, changes }: InstallContext, account: Account): void {
  if (plan.build !== undefined) return;
  const folders = foldersUpTo(join(stateFolderOf(plan.name), 'current'), plan.appDir ?? '');
  const { lockFile, lacksLockFile } = asUser(account, () => attempt(() => findProject(folders), null)) ?? {};
  const env = { PATH: [dirname(plan.node), systemPath].join(delimiter) };
  const has = (program: string): boolean =>
    tryProgramAs(account, ['/bin/sh', '-c', `command -v ${program}`], { cwd: '/', env }).isOk;
  if (lockFile === undefined ? lacksLockFile : !has(lockFile.manager))
    changes.say(`warning: pushes will fail: ${lockFile ? describeMissingManager(lockFile) : missingLockFile}`);
}

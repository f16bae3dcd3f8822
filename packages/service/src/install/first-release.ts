import { mkdirSync, readdirSync, realpathSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { isInside, withSqliteParts } from '../app-files.ts';
import { type Changes, statOf } from '../changes.ts';
import { repositoryOf, stateFolderOf } from '../installed-services.ts';
import { runProgram, tryProgram } from '../machine.ts';
import type { OwnFiles } from '../own-files.ts';
import { besideRelease, firstRelease, recordMade } from '../push/release-record.ts';
import { receiveSettings } from '../push/repository.ts';
import type { ServicePlan } from '../service-files.ts';
import { limited } from './ask-limpet.ts';
import { copyNextCaches } from './next-builds.ts';

/** Makes the repository, and a first release from the app's folder. Call it as the service's user. */
export function prepareReleases({ name, folder, runDir }: ServicePlan, own: OwnFiles, changes: Changes): void {
  const state = stateFolderOf(name);
  const remove = (path: string): void => rmSync(path, { recursive: true, force: true });
  if (statOf(repositoryOf(name)) === undefined) {
    changes.onUndo(() => remove(repositoryOf(name)));
    runProgram(['git', '-c', 'init.defaultBranch=main', 'init', '--bare', repositoryOf(name)]);
  }
  for (const setting of receiveSettings)
    tryProgram(['git', `--git-dir=${repositoryOf(name)}`, 'config', setting, 'true'], limited);
  if (statOf(join(state, 'current')) !== undefined) return;
  const first = join(state, 'releases', firstRelease);
  const source = realpathSync(folder);
  const shared = own.shared.flatMap(({ path }) => withSqliteParts(path));
  for (const path of [first, besideRelease('made', first)]) changes.makeFolder(dirname(path));
  // Without the link, a release of this name may be all that is left of the app's files.
  if (statOf(first) !== undefined) changes.move(first, `${first}-${Date.now()}`);
  changes.onUndo(() => [join(state, 'current'), first, besideRelease('made', first)].forEach(remove));
  copyWithout(['.git', '.limpet', ...shared], source, first);
  copyNextCaches(runDir, source, first);
  recordMade(first);
  symlinkSync(first, join(state, 'current'));
  changes.say(`made ${repositoryOf(name)}, and copied ${folder} to the first release`);
}

/** Copies `folder` of `source` to the same place in `target`, except the `skipped` paths. */
function copyWithout(skipped: readonly string[], source: string, target: string, folder = '.'): void {
  mkdirSync(join(target, folder), statSync(join(source, folder)).mode | 0o700);
  const whole: string[] = [];
  for (const entry of readdirSync(join(source, folder), { withFileTypes: true })) {
    const path = join(folder, entry.name);
    if (skipped.includes(path)) continue;
    if (entry.isDirectory() && skipped.some((one) => isInside(one, path))) copyWithout(skipped, source, target, path);
    else whole.push(`${join(source, path)}\0`);
  }
  runProgram(['xargs', '-0r', 'cp', '-RP', '--preserve=mode', '-t', join(target, folder)], { input: whole.join('') });
}

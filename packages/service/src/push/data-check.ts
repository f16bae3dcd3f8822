import { join, normalize } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { printable } from '@limpet/core';
import { isInside } from '../files/app-files.ts';
import { foldersAbove } from '../files/file-kinds.ts';
import { realOf } from '../machine/changes.ts';
import { formatInstall } from '../permissions/own-files.ts';
import {
  appDirOf,
  appFolderOf,
  fromAppDir,
  isInUse,
  isOutsideApp,
  listReleases,
  readRecord,
  recordNamed,
} from '../releases/release-record.ts';
import { isAppCode, isListable, readSharedList, sharedListOf } from '../releases/shared-files.ts';
import { type FoundData, findData, type NextRelease } from './find-data.ts';
import { LeaveList } from './leave-list.ts';
import type { GitRepository } from './repository.ts';
import type { PushSite } from './site.ts';

/** A push or a rollback. */
export interface ReleaseChange {
  readonly site: PushSite;
  readonly repository: GitRepository;
  /** Of the release that is to serve. The first release of a service has none. */
  readonly commit: string | undefined;
  /** The app's file, relative to its folder in a release. */
  readonly app: string;
  /** The data that the new release may do without. */
  readonly left: readonly string[];
  say(line: string): void;
}

export const formatNames = (names: readonly string[]): string => printable(names.join(', '));

/** git takes no line break in an option, so such a name is left with a folder above it. */
const leavable = (path: string): string => [path, ...foldersAbove(path)].find((one) => !/\p{Cc}/u.test(one)) ?? '.';

/** Sees to it that whatever the app has written in any release is carried over to the next one, stops the push, or is named. */
export class DataCheck {
  readonly #change: ReleaseChange;
  readonly #next: NextRelease;
  readonly #leaveList: LeaveList;
  /** Nothing changes in a release that does not run, so one search is enough. */
  readonly #idle = new Map<string, FoundData>();

  /** The release `folder` is to take the place of `replaced`. */
  constructor(change: ReleaseChange, folder: string, replaced: string | null) {
    this.#change = change;
    const { site, repository, commit, left } = change;
    // A push makes its release only later.
    const appDir = realOf(folder) === null ? site.appDir : appDirOf(folder);
    const pushed = (commit === undefined ? [] : repository.listFiles(commit)).map((path) => fromAppDir(appDir, path));
    this.#next = { folder, replaced, pushed: new Set(pushed) };
    this.#leaveList = new LeaveList(site.folder, left);
  }

  get #others(): readonly string[] {
    return listReleases(this.#change.site.folder).filter((release) => release !== this.#next.folder);
  }

  #search(old: string, next = this.#next): FoundData {
    const known = this.#idle.get(old);
    if (known !== undefined) return known;
    const isIdle = old !== next.replaced && !isInUse(old);
    const found = findData(old, next, this.#change.repository, (path) =>
      this.#leaveList.covers(appFolderOf(old), path),
    );
    if (isIdle) this.#idle.set(old, found);
    return found;
  }

  /** Says why, if the next release would lack data. `pushWords` follow `git push` and its options. */
  refusesPush(stage: 'before the build' | 'after the build', pushWords: readonly string[]): boolean {
    // Without a record, only a build shows what builds make.
    const releases = this.#others.filter((old) => stage === 'after the build' || readRecord('made', old) !== null);
    const paths = this.#reportLosses(releases, 'Nothing was deployed: the new release');
    if (paths.length === 0) return false;
    const command = ['git', 'push', ...paths.flatMap((path) => ['-o', `leave=${path}`]), ...pushWords];
    this.#change.say(
      `Then push again. To continue without it, add these options to your push, or run: ${formatCommand(command)}`,
    );
    return true;
  }

  /** The same for a rollback. The users have done without the data of other releases so far, so that waits for the next push. */
  refusesRollback(withdrawn: string, subject: string): boolean {
    const paths = this.#reportLosses([withdrawn], subject);
    if (paths.length === 0) return false;
    const flags = formatCommand(paths.map((path) => `--leave=${path}`));
    this.#change.say(`Then roll back again. To go back without it, add to your command: ${flags}`);
    return true;
  }

  /** Names the data that the next release would lack, and how to keep it. Returns all paths to leave instead, or none if nothing is lost. */
  #reportLosses(releases: readonly string[], subject: string): readonly string[] {
    const { say } = this.#change;
    const losses = releases.map((old) => ({ old, ...this.#search(old).data })).filter(({ files }) => files.length > 0);
    if (losses.length === 0) return [];
    for (const { old, names } of losses) {
      say(`${subject} would lack or reset this data of ${appFolderOf(old)}:`);
      for (const name of names) say(`  ${printable(name)}`);
    }
    const places = [...new Set(losses.flatMap((one) => one.places))];
    this.#adviseKeeping(places);
    return [...new Set([...this.#leaveList.chosen, ...places.map(leavable)])];
  }

  #adviseKeeping(places: readonly string[]): void {
    const { site, app, say } = this.#change;
    const { service, folder } = site;
    const [code, unlistable] = [
      places.filter((path) => isAppCode(path) || isInside(normalize(app), path)),
      places.filter((path) => !isListable(path)),
    ];
    if (code.length > 0)
      say(
        `Releases cannot share ${formatNames(code)}, which is code. To keep that change, commit it, or make the app write elsewhere.`,
      );
    if (unlistable.length > 0)
      say(`Releases cannot share ${formatNames(unlistable)} under that name. To keep it, rename it.`);
    const outside = places.filter(isOutsideApp);
    if (outside.length > 0)
      say(
        `Releases cannot share ${formatNames(outside)}, which is outside the app's folder. To keep it, move it into that folder, and make the app write there.`,
      );
    const paths = places.filter((path) => ![...code, ...unlistable, ...outside].includes(path));
    if (paths.length === 0) return;
    say(
      service === undefined
        ? `To keep it, stop the app, move that to ${join(folder, 'shared')}, leave a symlink in its place, and add its path to ${sharedListOf(folder)}`
        : `To keep it, run on the server, as root: ${formatInstall(service.name, '--shared', paths)}`,
    );
    const serving = realOf(site.current);
    const withdrawn = [...this.#idle].filter(([old]) => old !== serving).flatMap(([, { data }]) => data.places);
    const doubled = paths.filter(
      (path) => withdrawn.includes(path) && realOf(join(appFolderOf(site.current), path)) !== null,
    );
    if (doubled.length > 0)
      say(
        `The release that serves has its own ${formatNames(doubled)}. Where two files differ, it keeps its own, and the other goes to ${join(folder, 'left')} for you to merge.`,
      );
    const unlinked = paths.filter((path) => readSharedList(folder).some((one) => one.path === path));
    if (unlinked.length > 0)
      say(
        `The releases share ${formatNames(unlinked)} already, but the app has replaced the symlink. If that happens again, let the app keep it in a folder of its own, and share that folder.`,
      );
  }

  /** Names what stays behind in `old`. Data that the app has written there since the check stops the next push. Returns whether it has. */
  #report(old: string, { data, others }: FoundData): boolean {
    const { say } = this.#change;
    if (others.files.length > 0) {
      say(`These files stay in ${appFolderOf(old)}, and are not carried over: ${formatNames(others.names)}`);
      recordNamed(old, others.files);
    }
    if (data.files.length === 0) return false;
    say(`warning: during the deploy, the app has written ${formatNames(data.names)} in ${appFolderOf(old)}.`);
    this.#adviseKeeping(data.places);
    return true;
  }

  /** For a next release that serves. Returns the releases that still have data. */
  reportDeployed(): readonly string[] {
    const withData = this.#others.filter((old) => this.#report(old, this.#search(old)));
    const added = this.#leaveList.save();
    if (added.length > 0)
      this.#change.say(
        `Later pushes leave ${formatNames(added)} too. To stop that, delete the line in ${this.#leaveList.file}.`,
      );
    return withData;
  }

  /** For a next release that has run, and was taken back in favour of `serving`. Returns whether it has data. */
  reportWithdrawn(serving: string): boolean {
    const { folder } = this.#next;
    return this.#report(folder, this.#search(folder, { ...this.#next, folder: serving, replaced: null }));
  }
}

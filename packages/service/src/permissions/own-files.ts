import { existsSync, globSync, readlinkSync, rmSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { readManifest } from '@limpet/cli-base/app/app-file';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { findUntrusted } from '@limpet/config';
import { attempt, printable } from '@limpet/core';
import { canWrite, giveTo, readAcl } from '../files/access.ts';
import {
  envFilePattern,
  findOwnFiles,
  hasLinkAbove,
  hasProgram,
  ignoresContent,
  isInside,
  listCloned,
  listed,
  listIgnored,
  listLinks,
  listPushed,
  type NamedFiles,
  namesMax,
  outermost,
  sqliteEndings,
  walk,
  withSqliteParts,
} from '../files/app-files.ts';
import { type Changes, modeOf, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, findAccount, serviceError, tryProgram } from '../machine/machine.ts';
import {
  deleteOriginal,
  linkInAppFolder,
  makeAppFolder,
  moveToUser,
  renameInAppFolder,
  resolveSafely,
  takeBack,
  unlinkInAppFolder,
} from '../machine/root-changes.ts';
import {
  hasApp,
  movingFolderOf,
  realStateOf,
  recordFileOf,
  repositoryOf,
  type Service,
  stateFolderOf,
  userOf,
  workingFolderOf,
} from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import { findSharedNextOutput, unshareNextOutput } from '../releases/next-builds.ts';
import { appFolderOf, listFiles, listReleases } from '../releases/release-record.ts';
import {
  type AppCopy,
  formatSharedList,
  holdsCode,
  isInPackage,
  isOwnLink,
  isSameFile,
  readSharedList,
  SharedFiles,
  type SharedPath,
  type SharedPlaces,
  sharedListOf,
} from '../releases/shared-files.ts';
import { closeToOthers } from './close-files.ts';
import { adviseCopy, openForReading } from './open-files.ts';

/** Before a path leaves the app's folder, root makes its symlink under a name with this ending, which shows the next install what to finish. */
const movingEnding = '.moving-by-limpet';

/** The command that gives each path to `flag`. */
export const formatInstall = (name: string, flag: string, paths: readonly string[]): string =>
  printable(
    formatCommand([
      ...['limpet', 'service', 'install', '--name', name],
      ...paths.flatMap((path) => [flag, path.startsWith('-') ? `./${path}` : path]),
    ]),
  );

/** For a path that does not exist yet. */
const isFileName = (path: string): boolean => /^\.env|.\.\w+$/.test(basename(path));

/**
 * The secrets and data of an installation: the app can read and write them, and they outlive its releases. Root changes the app's folder
 * only for what its own flags name, and for what that folder itself has. What the releases or `shared.txt` add concerns only the user.
 */
export class OwnFiles {
  readonly #plan: Service;
  readonly #named: NamedFiles;
  readonly #account: Account;
  readonly #changes: Changes;
  readonly #folder: string;
  readonly #state: string;
  /** The paths that a killed install was moving. */
  readonly #unfinished: readonly string[];
  /** What the app writes, and root gives to it. */
  #data: readonly string[] = [];
  /** What people edit in the app's folder, and the app only reads. */
  #settings: readonly string[] = [];
  /** The lines of `shared.txt`. */
  #list: readonly SharedPath[] = [];
  /** What Next.js makes and the releases have shared so far, each with the data in it that stays shared. */
  #nextOutput: ReadonlyMap<string, readonly string[]> = new Map();
  /** What each release has a link for. Without releases, the files that move out of the app's folder. */
  shared: readonly SharedPath[] = [];
  /** What the user cannot read in the app's folder, even after `openForReading`. */
  closed: readonly string[] = [];

  /** Changes nothing. */
  constructor(plan: Service, named: NamedFiles, account: Account, changes: Changes) {
    [this.#plan, this.#named, this.#account, this.#changes] = [plan, named, account, changes];
    const folder = resolveSafely(plan.folder);
    if (folder === null)
      throw serviceError(`another user can change where ${plan.folder} leads: run the command in the real folder`);
    [this.#folder, this.#state] = [folder, realStateOf(plan.name)];
    const linked = outermost(plan.writable ?? []).find((path) => hasLinkAbove(folder, path));
    if (linked !== undefined) throw serviceError(`a folder above ${linked} is a symlink: name that folder instead`);
    this.#unfinished = (this.#isMoving ? listLinks(folder) : [])
      .filter((link) => link.endsWith(movingEnding) && statOf(join(folder, link))?.uid === 0)
      .map((link) => link.slice(0, -movingEnding.length));
  }

  get #isMoving(): boolean {
    return statOf(movingFolderOf(this.#state)) !== undefined;
  }

  #asUser<Result>(act: () => Result): Result {
    return asUser(this.#account, act);
  }

  get #places(): SharedPlaces {
    return this.#asUser(() => {
      const releases = this.#plan.hasReleases ? listReleases(this.#state).toReversed().map(appFolderOf) : [];
      const current = realOf(workingFolderOf(this.#plan)) ?? this.#folder;
      return { state: this.#state, folder: this.#folder, releases, current };
    });
  }

  #topOf(folder: string): string {
    return findProjectTop({ ...this.#plan, folder });
  }

  #homeOf(path: string): string {
    return join(this.#state, 'shared', path);
  }

  #isLinkToHome(path: string): boolean {
    const own = join(this.#folder, path);
    return statOf(own)?.isSymbolicLink() === true && readlinkSync(own) === this.#homeOf(path);
  }

  #isFile(path: string): boolean {
    const real = realOf(join(this.#folder, path));
    return real === null ? isFileName(path) : statOf(real)?.isFile() === true;
  }

  /** Call it after `openForReading`, because the user does the search. */
  chooseShared(): void {
    const writable = outermost([...(this.#plan.writable ?? []), ...this.#unfinished]);
    if (this.#plan.hasReleases) {
      const pushed = this.#asUser(() => listPushed(repositoryOf(this.#plan.name), this.#plan.appDir));
      const cloned = listCloned(this.#folder, this.#topOf(this.#folder));
      this.#asUser(() => this.#chooseForReleases(writable, cloned, pushed));
      return;
    }
    // The folder of a database must be writable too, and that of the code must not.
    const isClosedFile = (path: string) =>
      this.#unfinished.includes(path) || (this.#isFile(path) && !canWrite(this.#account, join(this.#folder, path)));
    this.shared = this.#asUser(() => writable.filter(isClosedFile)).map((path) => ({ path, isFallback: false }));
    this.#data = writable;
  }

  #chooseForReleases(writable: readonly string[], cloned: readonly string[], pushed: readonly string[]): void {
    const { state, folder, releases, current } = this.#places;
    const tracked = pushed.length > 0 ? pushed : cloned;
    const search = (place: string, known: readonly string[]) => {
      const isIgnored = (path: string): boolean => ignoresContent(place, path, this.#topOf(place));
      const own = findOwnFiles(place, [...pushed, ...known], (path) => known.length > 0 || isIgnored(path), isIgnored);
      // Without an app, nothing writes data. A folder such as uploads is then a part of the site.
      return hasApp(this.#plan.start) ? own : { ...own, data: [] };
    };
    // Once there is a list, the operator has been told of what the older releases have, and may have left it on purpose.
    const searched = releases.filter((release) => release === current || statOf(sharedListOf(state)) === undefined);
    // The app can change the repository, so what that lacks proves nothing about the app's folder.
    const [found, inReleases] = [search(folder, cloned), searched.map((release) => search(release, tracked))];
    const isClosed = (path: string): boolean => isPrivateFile(join(folder, path));
    const ignored = listIgnored(folder, this.#topOf(folder));
    // An install closes no ignored file but an env file, which is shared anyway.
    const secrets = ignored.filter((path) => isClosedFile(join(folder, path)) && !this.#isBuilt(path));
    const envFiles = [found, ...inReleases]
      .flatMap((one) => one.envFiles)
      .filter((path) => !tracked.includes(path) || isClosed(path));
    const settings = this.#named.inside.filter((path) => !tracked.includes(path));
    const isSetting = (path: string): boolean =>
      envFilePattern.test(basename(path)) || basename(path) === '.npmrc' || this.#named.inside.includes(path);
    const flagged = this.#named.shared.filter((path) => !this.#isOnlyForReleases(path, releases));
    const data = [...writable, ...found.data, ...flagged.filter((path) => !isSetting(path))];
    const former =
      statOf(sharedListOf(state)) === undefined ? this.#recoverList([folder, current]) : readSharedList(state);
    this.#nextOutput = findSharedNextOutput(this.#places, former);
    const before = former.flatMap(
      (one) => this.#nextOutput.get(one.path)?.map((path) => ({ path, isFallback: false })) ?? one,
    );
    const always = [
      ...data,
      ...inReleases.flatMap((one) => one.data),
      ...this.#named.shared,
      ...envFiles,
      ...settings.filter(isClosed),
      ...secrets,
      ...settings.filter((path) => ignored.some((one) => isInside(path, one))),
      ...before.filter(({ isFallback }) => !isFallback).map(({ path }) => path),
    ];
    // The list has a line for each path.
    const all = [...always, ...settings, ...before.map(({ path }) => path)].filter((one) => !/\p{Cc}|^\?/u.test(one));
    const isPart = (path: string): boolean => sqliteEndings.some((end) => all.some((one) => one + end === path));
    const named = findNamedPaths(this.#plan);
    // A push links the data among such code file by file.
    const isCode = (path: string): boolean => holdsCode(path, pushed, named);
    const paths = outermost(all.filter((path) => !isPart(path) && !isCode(path)));
    const lacking = ignored.filter(
      (path) => !isPart(path) && !this.#isBuilt(path) && !all.some((one) => isInside(path, one)),
    );
    if (lacking.length > 0)
      this.#changes.say(
        `warning: git ignores ${listed(lacking)}, so a push does not include it. If the app needs it, and the build does not create it, run: ${formatInstall(this.#plan.name, '--shared', lacking.slice(0, namesMax))}`,
      );
    this.shared = paths.map((path) => ({ path, isFallback: !always.includes(path) }));
    this.#settings = [...envFiles, ...settings, ...secrets, ...flagged];
    this.#list = [...this.shared, ...before.filter(({ path }) => isCode(path))];
    this.#data = outermost(data.filter((path) => !isCode(path) && paths.some((one) => isInside(path, one))));
  }

  /** Sharing a Python virtual environment, or the site that a build makes, would keep all releases at one version of it. */
  #isBuilt(path: string): boolean {
    const hasBuild = this.#plan.build ?? attempt(() => readManifest(this.#folder)?.scripts?.build, undefined);
    const isServed = this.#named.served.some((one) => isInside(path, one) || isInside(one, path));
    return (isServed && hasBuild !== undefined) || existsSync(join(this.#folder, path, 'pyvenv.cfg'));
  }

  /** A push advises `--shared` for a path that the app has chosen. That must not give the app what root's tools run or obey in the app's folder. */
  #isOnlyForReleases(path: string, releases: readonly string[]): boolean {
    if (isInPackage(path)) return true;
    const isInRelease = releases.some((release) => statOf(join(release, path))?.isSymbolicLink() === false);
    const own = join(this.#folder, path);
    if (!isInRelease || this.#isLinkToHome(path)) return false;
    if (statOf(own) === undefined) return /^limpet\.config\./i.test(path);
    if (this.#named.inside.includes(path) || !hasProgram(own)) return false;
    this.#changes.say(`${printable(own)} is code, and stays as it is: the releases share their own copy`);
    return true;
  }

  /** A backup may lack the list. The links to `shared` still show what it had. */
  #recoverList(places: readonly string[]): readonly SharedPath[] {
    const linked = places.flatMap((place) =>
      listLinks(place).filter((path) => isOwnLink(this.#state, join(place, path))),
    );
    return [...(this.#plan.shared ?? []), ...linked].map((path) => ({ path, isFallback: false }));
  }

  /** Earlier releases of Limpet have moved root's files to `shared`, where the app can replace them. */
  #takeBackRootFiles(): void {
    const installedMs = statOf(recordFileOf(this.#plan.name))?.mtimeMs ?? 0;
    walk(this.#folder, (path, isFolder) => {
      const name = basename(path);
      if (isFolder) return !/^(?:node_modules|\.git)$/.test(name) && findUntrusted(join(this.#folder, path)) === null;
      if (!this.#isLinkToHome(path) || this.#plan.writable?.some((one) => isInside(path, one))) return false;
      const own = join(this.#folder, path);
      // Root's tools run what these say. A later ctime may mean that the app has given that name to another file of root's.
      const isRun = /^(?:limpet\.config\..*|\.npmrc)$/i.test(name);
      if (takeBack(own, this.#homeOf(path), ({ ctimeMs }) => !isRun || ctimeMs <= installedMs, this.#changes))
        this.#changes.say(`moved ${printable(path)} back to ${this.#folder}, where the app cannot replace it`);
      else if (isRun)
        this.#changes.say(
          `warning: the app can replace ${printable(own)}, which is a symlink. Check that file, and then run: ${this.#formatCopyBack(path)}`,
        );
      return false;
    });
  }

  /** The user reads the file, because it may have become a link to one of root's. */
  #formatCopyBack(path: string): string {
    const read = formatCommand(['runuser', '-u', this.#account.name, '--', 'cat', this.#homeOf(path)]);
    const write = formatCommand(['install', '-m', '600', '/dev/stdin', join(this.#folder, path)]);
    return `${printable(`${read} | ${write}`)} && ${formatInstall(this.#plan.name, '', [])}`;
  }

  /** Lets the user read what the app's folder has, and the files that Limpet's flags name. Returns whether it could not before. */
  openForReading(former: Account | null): boolean {
    if (this.#plan.hasReleases && this.#account.uid !== 0) this.#takeBackRootFiles();
    const { isChanged, closed } = openForReading(this.#folder, this.#named, [this.#account, former], this.#changes);
    this.closed = closed.map((path) => relative(this.#folder, path));
    return isChanged;
  }

  /** Gives the data to the user. Returns whether an owner has changed. */
  openForWriting(): boolean {
    const given = this.#data.filter((path) => !hasLinkAbove(this.#folder, path) && this.#letWrite(path));
    if (given.length > 0) this.#changes.say(`let the user ${this.#account.name} write ${listed(given)}`);
    return given.length > 0;
  }

  /** Closes the data and the secrets to other users. Call it after `move`, when systemd has loaded the unit. */
  closeToOthers(): void {
    const paths = { data: this.#data, envFiles: this.#named.envFiles };
    closeToOthers(this.#plan, this.#folder, paths, this.#account, this.#changes);
    // Limpet 5.0.0 has kept the modes of the files that it closed here.
    this.#asUser(() => this.#changes.remove(join(this.#state, 'closed.json')));
  }

  #letWrite(path: string): boolean {
    const own = join(this.#folder, path);
    const isMoved = this.shared.some((one) => isInside(path, one.path));
    if (statOf(own) === undefined && isMoved) return false;
    makeAppFolder(own, this.#changes);
    const real = this.#isLinkToHome(path) ? this.#homeOf(path) : own;
    return withSqliteParts(real).filter((one) => giveTo(this.#account, one, this.#changes)).length > 0;
  }

  /** A link that a person has made keeps its target, a folder stays on its own disk, and what the app does not write stays root's. */
  #findAppCopy(path: string): AppCopy {
    const [own, stat] = [join(this.#folder, path), statOf(join(this.#folder, path))];
    if (stat === undefined || hasLinkAbove(this.#folder, path) || this.#isLinkToHome(path)) return 'none';
    if (!this.#data.includes(path)) return this.#settings.includes(path) ? 'stays' : 'none';
    if (stat.isSymbolicLink()) return 'stays';
    const isMounted = stat.dev !== statOf(this.#state)?.dev || tryProgram(['mountpoint', '-q', own]).isOk;
    return stat.isDirectory() && isMounted ? 'stays' : 'moved';
  }

  #needsLinkInAppFolder(path: string): boolean {
    const isMissing = !hasLinkAbove(this.#folder, path) && statOf(join(this.#folder, path)) === undefined;
    return isMissing && this.#data.includes(path);
  }

  #hasWork(files: SharedFiles, shared: SharedPath): boolean {
    const { path } = shared;
    const copy = this.#findAppCopy(path);
    if (copy === 'moved' || this.#needsLinkInAppFolder(path)) return true;
    return this.#asUser(() => {
      const [home, own] = [this.#homeOf(path), join(this.#folder, path)];
      const lacksLink = copy === 'stays' && (statOf(home) === undefined || isSameFile(home, own));
      return lacksLink || files.findUnlinked(shared).length > 0;
    });
  }

  /** Whether `move` has work to do, for which the service must stop. */
  get needsStop(): boolean {
    const files = new SharedFiles(this.#places, this.#changes);
    return this.#isMoving || this.#nextOutput.size > 0 || this.shared.some((one) => this.#hasWork(files, one));
  }

  /**
   * Moves the data to its one place, and links the shared paths. Call it after `openForWriting`. While the folder `moving` exists, the
   * service refuses to start.
   */
  move(): void {
    const [account, changes, state] = [this.#account, this.#changes, this.#state];
    const moving = movingFolderOf(state);
    if (this.needsStop) this.#asUser(() => changes.makeFolder(moving, 0o700));
    const files = new SharedFiles(this.#places, changes);
    for (const [path, data] of this.#nextOutput) {
      this.#asUser(() => unshareNextOutput(this.#places, path, data, changes));
      // A build in the app's folder would follow the symlink to what the app has written.
      if (!hasLinkAbove(this.#folder, path) && this.#isLinkToHome(path))
        unlinkInAppFolder(join(this.#folder, path), changes);
    }
    // Before the moves, because the next install cannot detect data that has left its release.
    if (this.#plan.hasReleases) this.#asUser(() => changes.write(sharedListOf(state), formatSharedList(this.#list)));
    for (const one of this.shared) if (this.#hasWork(files, one)) this.#moveOne(files, one);
    for (const path of this.#data.flatMap(withSqliteParts))
      changes.onCommit(() => deleteOriginal(join(this.#folder, path), account));
    this.#asUser(() => {
      const left = listFiles(files.stagedOf('.')).map((path) => files.stagedOf(path));
      if (left.length > 0)
        throw serviceError(
          `an install was interrupted while it moved ${listed(left)}: move that back to ${this.#folder}, and run the command again`,
        );
      changes.remove(moving);
      changes.onCommit(() => globSync(`${moving}.*-by-limpet*`).map((one) => rmSync(one, { recursive: true })));
      this.#report();
    });
  }

  /** Each step can be repeated after a kill. */
  #moveOne(files: SharedFiles, one: SharedPath): void {
    const [account, changes, { path }] = [this.#account, this.#changes, one];
    const [own, home, staged] = [join(this.#folder, path), this.#homeOf(path), files.stagedOf(path)];
    const isStaged = (): boolean => this.#asUser(() => statOf(staged) !== undefined);
    const copy = this.#findAppCopy(path);
    if (copy === 'moved' || this.#needsLinkInAppFolder(path))
      if (statOf(own + movingEnding) === undefined) linkInAppFolder(own + movingEnding, home, changes);
    if (copy === 'moved') {
      if (statOf(own)?.uid !== account.uid) throw serviceError(this.#explainReadOnly(path));
      // A killed copy to another file system leaves the same file in both places, and the staged one has the journal.
      if (isStaged() && !this.#asUser(() => isSameFile(own, staged))) this.#asUser(() => files.gather(one, 'moved'));
      this.#asUser(() => changes.makeFolder(dirname(staged), 0o700));
      for (const ending of [...sqliteEndings, '']) moveToUser(own + ending, staged + ending, account, changes);
    }
    this.#asUser(() => {
      files.gather(one, isStaged() ? 'moved' : copy);
      if (statOf(home) === undefined && !isFileName(path)) changes.makeFolder(home);
    });
    if (this.#needsLinkInAppFolder(path)) renameInAppFolder(own + movingEnding, own, changes);
    if (this.#plan.hasReleases || copy === 'stays') return;
    const isThere = this.#asUser(() => statOf(home) !== undefined);
    changes.say(
      isThere
        ? `moved ${path} to ${home}, and left a symlink in its place`
        : `made ${path} a symlink to ${home}, which does not exist yet`,
    );
  }

  /** Advises a chown only of a place to which root's own links and folders lead. */
  #explainReadOnly(path: string): string {
    const own = join(this.#folder, path);
    const [real, untrusted] = [realOf(own), findUntrusted(own)];
    const isRootsChoice = real !== null && (untrusted === null || untrusted.path === real);
    return printable(
      isRootsChoice
        ? `the app cannot write ${path}, and Limpet does not change the owner of ${real}. If it belongs to the app, run: ${formatCommand(['chown', '-hR', this.#account.name, real])}`
        : `the app cannot write ${path}, and another user may have chosen where that leads. If the app needs it, ${adviseCopy(this.#account)}`,
    );
  }

  /** Tells the operator which paths are shared, and what the app cannot write. */
  #report(): void {
    const { name, hasReleases } = this.#plan;
    const [account, state] = [this.#account, stateFolderOf(name)];
    for (const path of this.#data) {
      const real = realOf(join(this.#folder, path));
      if (real !== null && !canWrite(account, real)) this.#changes.warnOfAccess(this.#explainReadOnly(path));
    }
    if (!hasReleases) {
      const closed = findOwnFiles(this.#folder, []).data.filter(
        (path) => !canWrite(account, join(this.#folder, path)) && !this.#data.includes(path),
      );
      if (closed.length > 0 && hasApp(this.#plan.start))
        this.#changes.warnOfAccess(
          `${listed(closed)} ${closed.length === 1 ? 'is' : 'are'} read-only for the app. If it writes there, run: ${formatInstall(name, '--writable', closed)}`,
        );
      return;
    }
    const paths = printable(this.shared.map(({ path }) => path).join(', '));
    this.#changes.say(
      paths === ''
        ? 'each release has only what is pushed and built. Name secrets and data that must outlive it with --shared <path>'
        : `all releases share ${paths} in ${state}/shared. Add more with --shared <path>`,
    );
  }
}

/** The paths that stay shared even if git tracks them: those of `--shared`, and the files of `--writable`. */
export const findNamedPaths = ({ shared = [], writable = [] }: Service): readonly string[] => [
  ...shared,
  ...writable.filter(isFileName),
];

const isClosedFile = (path: string): boolean => statOf(path)?.isFile() === true && (modeOf(path) & 0o4) === 0;

/** As after `chmod 600`, which marks a file as the server's own. An install takes no right from a file's group, so it needs no record. */
const isPrivateFile = (path: string): boolean => isClosedFile(path) && ((readAcl(path).get('group:') ?? 0) & 0o4) === 0;

/** Says where the data and the secrets of a service are, and which of them would go with its user. */
export function describeOwnFiles(service: Service): readonly string[] {
  const account = findAccount(userOf(service));
  if (account === null) return [];
  return asUser(account, () => {
    const state = realStateOf(service.name);
    const named = [...readSharedList(state).map(({ path }) => path), ...(service.writable ?? [])];
    // The app may have replaced a link to `shared` with a newer file.
    const places = [realOf(workingFolderOf(service)) ?? service.folder, join(state, 'shared')];
    const found = places.map((place) => findOwnFiles(place, [], () => false));
    const paths = outermost([...named, ...found.flatMap(({ data, envFiles }) => [...data, ...envFiles])]);
    const kept = paths.flatMap((path) => {
      const real = places.map((place) => realOf(join(place, path))).find((one) => one !== null);
      return real === undefined ? [] : [{ path, real }];
    });
    const others = ['repo.git', 'releases', 'left'].filter((name) => statOf(join(state, name)) !== undefined);
    const all = [...kept, ...others.map((path) => ({ path, real: join(state, path) }))];
    const home = realOf(account.home);
    const lost = all.filter(({ real }) => home !== null && isInside(real, home)).map(({ path }) => path);
    if (home !== null && isInside(realOf(service.runDir) ?? service.runDir, home)) lost.push('the sessions');
    return [
      ...kept.map(({ path, real }) => printable(`${path} is at ${real}`)),
      ...(lost.length === 0 || account.uid === 0
        ? []
        : [
            `warning: userdel -r ${account.name} would delete ${home}, and with it ${printable(lost.join(', '))}. Copy what you need first`,
          ]),
    ];
  });
}

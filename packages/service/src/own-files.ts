import { readdirSync, readlinkSync, rmdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { findUntrusted } from '@limpet/config';
import { printable } from '@limpet/core';
import { canWrite, findClosed, giveTo, letRead, may } from './access.ts';
import {
  envFilePattern,
  findOwnFiles,
  hasLinkAbove,
  hasProgram,
  ignoresContent,
  isInside,
  listCloned,
  listIgnored,
  listLinks,
  listPushed,
  outermost,
  sqliteEndings,
  walk,
  withSqliteParts,
} from './app-files.ts';
import { type Changes, realOf, statOf } from './changes.ts';
import { ClosedFiles, findInnerServices } from './close-files.ts';
import { findSharedNextOutput, unshareNextOutput } from './install/next-builds.ts';
import {
  hasApp,
  realStateOf,
  recordFileOf,
  repositoryOf,
  type Service,
  stateFolderOf,
  userOf,
  workingFolderOf,
} from './installed-services.ts';
import { type Account, asUser, findAccount, serviceError, tryProgram } from './machine.ts';
import { listReleases } from './push/release-record.ts';
import {
  handOver,
  linkInAppFolder,
  makeAppFolder,
  resolveSafely,
  takeBack,
  unlinkInAppFolder,
} from './root-changes.ts';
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
} from './shared-files.ts';

/** What the command line and the settings say about the app's files. */
export interface NamedFiles {
  /** From `--shared`, relative to the app's folder. */
  readonly shared: readonly string[];
  /** The files in the app's folder that Limpet reads at each start, relative to it. */
  readonly inside: readonly string[];
  /** The same for other places, if a flag names them. Absolute. */
  readonly outside: readonly string[];
  /** The same for other places, whatever names them. The app may have chosen these, so root changes nothing about them. */
  readonly allOutside: readonly string[];
  /** The configuration file, the env files and the TLS keys, wherever they are. Absolute. */
  readonly secrets: readonly string[];
  /** `isConfirmed`: the app cannot have chosen this path. */
  readonly secretFile: { readonly path: string; readonly isConfirmed: boolean } | null;
}

const namesMax = 8;

export const listed = (paths: readonly string[]): string =>
  printable(paths.slice(0, namesMax).join(', ')) +
  (paths.length > namesMax ? ` and ${paths.length - namesMax} more` : '');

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
  readonly #closed: ClosedFiles;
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

  /** Changes nothing. */
  constructor(plan: Service, named: NamedFiles, account: Account, changes: Changes) {
    [this.#plan, this.#named, this.#account, this.#changes] = [plan, named, account, changes];
    const folder = resolveSafely(plan.folder);
    if (folder === null)
      throw serviceError(`another user can change where ${plan.folder} leads: run the command in the real folder`);
    [this.#folder, this.#state] = [folder, realStateOf(plan.name)];
    const linked = outermost(plan.writable ?? []).find((path) => hasLinkAbove(folder, path));
    if (linked !== undefined) throw serviceError(`a folder above ${linked} is a symlink: name that folder instead`);
    this.#closed = new ClosedFiles(plan, account, changes, folder, this.#state);
  }

  #asUser<Result>(act: () => Result): Result {
    return asUser(this.#account, act);
  }

  get #places(): SharedPlaces {
    return this.#asUser(() => {
      const releases = this.#plan.hasReleases ? listReleases(this.#state).toReversed() : [];
      const current = realOf(workingFolderOf(this.#plan)) ?? this.#folder;
      return { state: this.#state, folder: this.#folder, releases, current };
    });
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
    const writable = outermost(this.#plan.writable ?? []);
    if (this.#plan.hasReleases) {
      const pushed = this.#asUser(() => listPushed(repositoryOf(this.#plan.name)));
      const cloned = listCloned(this.#folder);
      this.#asUser(() => this.#chooseForReleases(writable, cloned, pushed));
      return;
    }
    // The folder of a database must be writable too, and that of the code must not.
    const isClosedFile = (path: string) => this.#isFile(path) && !canWrite(this.#account, join(this.#folder, path));
    this.shared = this.#asUser(() => writable.filter(isClosedFile)).map((path) => ({ path, isFallback: false }));
    this.#data = writable;
  }

  #chooseForReleases(writable: readonly string[], cloned: readonly string[], pushed: readonly string[]): void {
    const { state, folder, releases, current } = this.#places;
    const tracked = pushed.length > 0 ? pushed : cloned;
    const search = (place: string, known: readonly string[]) => {
      const isIgnored = (path: string): boolean => ignoresContent(place, path);
      const own = findOwnFiles(place, [...pushed, ...known], (path) => known.length > 0 || isIgnored(path), isIgnored);
      // Without an app, nothing writes data. A folder such as uploads is then a part of the site.
      return hasApp(this.#plan.start) ? own : { ...own, data: [] };
    };
    // Once there is a list, the operator has been told of what the older releases have, and may have left it on purpose.
    const searched = releases.filter((release) => release === current || statOf(sharedListOf(state)) === undefined);
    // The app can change the repository, so what that lacks proves nothing about the app's folder.
    const [found, inReleases] = [search(folder, cloned), searched.map((release) => search(release, tracked))];
    const isClosed = (path: string): boolean => this.#closed.isPrivate(path);
    const ignored = listIgnored(folder);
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
      ...[...settings, ...ignored].filter(isClosed),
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
    const lacking = ignored.filter((path) => !isPart(path) && !all.some((one) => isInside(path, one)));
    if (lacking.length > 0)
      this.#changes.say(
        `warning: git ignores ${listed(lacking)}, so a push does not include it. If the app needs it, and the build does not create it, run: ${formatInstall(this.#plan.name, '--shared', lacking.slice(0, namesMax))}`,
      );
    this.shared = paths.map((path) => ({ path, isFallback: !always.includes(path) }));
    this.#settings = [...envFiles, ...settings, ...ignored.filter(isClosed), ...flagged];
    this.#list = [...this.shared, ...before.filter(({ path }) => isCode(path))];
    this.#data = outermost(data.filter((path) => !isCode(path) && paths.some((one) => isInside(path, one))));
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
    const [account, { outside, secretFile }] = [this.#account, this.#named];
    if (account.uid === 0) return false;
    if (this.#plan.hasReleases) this.#takeBackRootFiles();
    // Limpet reads its secret file only if no group can.
    const secret = secretFile && resolveSafely(secretFile.path);
    if (
      secret !== null &&
      secretFile?.isConfirmed &&
      statOf(secret)?.isFile() &&
      giveTo(account, secret, this.#changes)
    )
      this.#changes.say(`gave ${secretFile.path} to the user ${account.name}`);
    if (secret !== null && secretFile?.isConfirmed === false && !may(account, '-r', secret))
      this.#changes.warnOfAccess(
        `the user ${account.name} cannot read the secretFile of the configuration, which the app may have chosen. If you have created that file for this service, name it with --secret-file`,
      );
    const inner = findInnerServices(this.#folder);
    const closed = [
      ...findClosed(this.#folder, account)
        .map((path) => join(this.#folder, path))
        .filter((path) => !inner.some((one) => isInside(path, one))),
      ...outside.filter((path) => statOf(path)?.isFile() && !may(account, '-r', path)),
    ].filter((path) => path !== secret);
    const opened = new Set(
      closed.filter((path) => letRead(resolveSafely(path) ?? path, account, former, this.#changes)),
    );
    const others = closed.filter((path) => !opened.has(path) && !may(account, '-r', path));
    if (opened.size > 0) this.#changes.say(`let the user ${account.name} read ${listed(outermost([...opened]))}`);
    const exposed = others.filter((path) => findUntrusted(dirname(path)) !== null);
    const fixed = others.filter((path) => !exposed.includes(path));
    if (fixed.length > 0)
      this.#changes.warnOfAccess(
        `the user ${account.name} cannot read ${listed(fixed)}. Limpet does not change the permissions of a file that another group uses. If the app needs the file, grant access with chgrp and chmod, or with usermod -aG, and restart the service`,
      );
    if (exposed.length > 0)
      this.#changes.warnOfAccess(
        `the user ${account.name} cannot read ${listed(exposed)}. Another user may have put a symlink to any file there, so Limpet does not grant access. If the app needs it, ${this.#copyAdvice}`,
      );
    return opened.size > 0;
  }

  /** Gives the data to the user. Returns whether an owner has changed. */
  openForWriting(): boolean {
    const given = this.#data.filter((path) => !hasLinkAbove(this.#folder, path) && this.#letWrite(path));
    if (given.length > 0) this.#changes.say(`let the user ${this.#account.name} write ${listed(given)}`);
    return given.length > 0;
  }

  /** Closes the data and the secrets to other users. Call it after `move`, when systemd has loaded the unit. */
  closeToOthers(): void {
    this.#closed.close(this.#data, this.#named.secrets);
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
    return this.#nextOutput.size > 0 || this.shared.some((one) => this.#hasWork(files, one));
  }

  /** Moves the data to its one place, and links the shared paths. Call it after `openForWriting`. */
  move(): void {
    const [account, changes] = [this.#account, this.#changes];
    const files = new SharedFiles(this.#places, changes);
    for (const [path, data] of this.#nextOutput) {
      this.#asUser(() => unshareNextOutput(this.#places, path, data, changes));
      // A build in the app's folder would follow the symlink to what the app has written.
      if (!hasLinkAbove(this.#folder, path) && this.#isLinkToHome(path))
        unlinkInAppFolder(join(this.#folder, path), changes);
    }
    for (const one of this.shared.filter((shared) => this.#hasWork(files, shared))) {
      const [own, home, aside] = [
        join(this.#folder, one.path),
        this.#homeOf(one.path),
        files.asideOf(this.#folder, one.path),
      ];
      const copy = this.#findAppCopy(one.path);
      if (copy === 'moved') {
        if (statOf(own)?.uid !== account.uid) throw serviceError(this.#explainReadOnly(one.path));
        this.#asUser(() => changes.makeFolder(dirname(aside), 0o700));
        for (const ending of ['', ...sqliteEndings]) handOver(own + ending, aside + ending, account, changes);
      }
      this.#asUser(() => {
        files.gather(one, copy);
        if (statOf(home) === undefined && !isFileName(one.path)) changes.makeFolder(home);
      });
      if (this.#needsLinkInAppFolder(one.path)) linkInAppFolder(own, home, changes);
      if (!this.#plan.hasReleases && copy !== 'stays')
        changes.say(`moved ${one.path} to ${home}, and left a symlink in its place`);
    }
    this.#asUser(() => changes.onCommit(() => removeEmptyLeft(this.#state, files.asideOf(this.#folder, '.'))));
    this.#asUser(() => this.#report());
  }

  get #copyAdvice(): string {
    return `replace it with a copy that you write as that user, with runuser -u ${this.#account.name} --`;
  }

  /** Advises a chown only of a place to which root's own links and folders lead. */
  #explainReadOnly(path: string): string {
    const own = join(this.#folder, path);
    const [real, untrusted] = [realOf(own), findUntrusted(own)];
    const isRootsChoice = real !== null && (untrusted === null || untrusted.path === real);
    return printable(
      isRootsChoice
        ? `the app cannot write ${path}, and Limpet does not change the owner of ${real}. If it belongs to the app, run: ${formatCommand(['chown', '-hR', this.#account.name, real])}`
        : `the app cannot write ${path}, and another user may have chosen where that leads. If the app needs it, ${this.#copyAdvice}`,
    );
  }

  /** Tells the push and the operator which paths are shared, and what the app cannot write. */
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
    this.#changes.write(sharedListOf(state), formatSharedList(this.#list));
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

/** What root hands over passes through `left/`. */
function removeEmptyLeft(state: string, aside: string): void {
  if (statOf(aside) === undefined) return;
  tryProgram(['find', aside, '-type', 'd', '-empty', '-delete']);
  if (readdirSync(join(state, 'left')).length === 0) rmdirSync(join(state, 'left'));
}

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

import { existsSync, readdirSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { printable } from '@limpet/core';
import { formatCommand } from '../command-line/shell-line.ts';
import { canWrite, findClosed, giveTo, letRead, may } from './access.ts';
import { findOwnFiles, isInside, listIgnored, listTracked, outermost, sqliteEndings } from './app-files.ts';
import { type Changes, statOf } from './changes.ts';
import { stateFolderOf, workingFolderOf } from './installed-services.ts';
import { type Account, asUser, serviceError } from './machine.ts';
import { repositoryOf, type ServicePlan } from './service-files.ts';
import {
  formatSharedList,
  hasLinkAbove,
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
  readonly secretFile: string | null;
}

const namesMax = 8;

const listed = (paths: readonly string[]): string =>
  printable(paths.slice(0, namesMax).join(', ')) +
  (paths.length > namesMax ? ` and ${paths.length - namesMax} more` : '');

const remedy = (name: string, flag: string, paths: readonly string[]): string =>
  printable(formatCommand(['limpet', 'service', 'install', '--name', name, ...paths.flatMap((path) => [flag, path])]));

/** For a path that does not exist yet. */
const isFileName = (path: string): boolean => /^\.env|.\.\w+$/.test(basename(path));

/** The secrets and data of an installation: the app can read and write them, and they outlive its releases. */
export class OwnFiles {
  readonly #plan: ServicePlan;
  readonly #named: NamedFiles;
  readonly #account: Account;
  readonly #changes: Changes;
  readonly #folder: string;
  /** What the app writes. */
  readonly #data: readonly string[];
  /** What moves out of the app's folder, or has moved. */
  readonly shared: readonly SharedPath[];

  /** Changes nothing. */
  constructor(plan: ServicePlan, named: NamedFiles, account: Account, changes: Changes) {
    [this.#plan, this.#named, this.#account, this.#changes] = [plan, named, account, changes];
    this.#folder = realpathSync(plan.folder);
    const writable = outermost(plan.writable ?? []);
    const linked = [...writable, ...named.shared].find((path) => hasLinkAbove(this.#folder, path));
    if (linked !== undefined) throw serviceError(`a folder above ${linked} is a link: name that folder instead`);
    if (plan.hasReleases) [this.shared, this.#data] = this.#chooseShared(writable);
    else {
      // The folder of a database must be writable too, and that of the code must not.
      const files = writable.filter((path) => this.#isFile(path) && !canWrite(account, join(this.#folder, path)));
      [this.shared, this.#data] = [files.map((path) => ({ path, isFallback: false })), writable];
    }
  }

  get #places(): SharedPlaces {
    const state = realpathSync(stateFolderOf(this.#plan.name));
    const root = join(state, 'releases');
    const entries =
      this.#plan.hasReleases && statOf(root)?.isDirectory() ? readdirSync(root, { withFileTypes: true }) : [];
    const releases = entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(root, name));
    const working = workingFolderOf(this.#plan);
    const current = existsSync(working) ? realpathSync(working) : this.#folder;
    return { state, folder: this.#folder, releases: releases.sort(), current };
  }

  #isFile(path: string): boolean {
    const own = join(this.#folder, path);
    return existsSync(own) ? statOf(realpathSync(own))?.isFile() === true : isFileName(path);
  }

  #chooseShared(writable: readonly string[]): [readonly SharedPath[], readonly string[]] {
    const { state, folder, releases } = this.#places;
    const tracked = listTracked(folder, repositoryOf(this.#plan.name));
    const found = [folder, ...releases].map((place) => findOwnFiles(place, tracked));
    const isClosed = (path: string): boolean => ((statOf(join(folder, path))?.mode ?? 0o4) & 0o4) === 0;
    const ignored = listIgnored(folder);
    const envFiles = found.flatMap((one) => one.envFiles).filter((path) => !tracked.includes(path) || isClosed(path));
    const settings = this.#named.inside.filter((path) => !tracked.includes(path));
    const before = readSharedList(state);
    const data = [...writable, ...found.flatMap((one) => one.data)];
    const always = [
      ...data,
      ...this.#named.shared,
      ...envFiles,
      ...[...settings, ...ignored].filter(isClosed),
      ...settings.filter((path) => ignored.some((one) => isInside(path, one))),
      ...before.filter(({ isFallback }) => !isFallback).map(({ path }) => path),
    ];
    // The hook's list has a line for each path, and a path inside a shared folder is shared already.
    const paths = outermost([...always, ...settings, ...before.map(({ path }) => path)]).filter(
      (path) => !/\p{Cc}|^\?/u.test(path) && !path.split('/').includes('..'),
    );
    const isPart = (path: string): boolean => sqliteEndings.some((end) => paths.some((one) => one + end === path));
    const lacking = ignored.filter((path) => !isPart(path) && !paths.some((one) => isInside(path, one)));
    if (lacking.length > 0)
      this.#changes.say(
        `warning: git ignores ${listed(lacking)}, so a push does not bring that. If the app needs it, and the build does not make it, run: ${remedy(this.#plan.name, '--shared', lacking.slice(0, namesMax))}`,
      );
    const shared = paths.filter((path) => !isPart(path)).map((path) => ({ path, isFallback: !always.includes(path) }));
    return [shared, outermost([...data, ...this.#named.shared.filter((path) => !this.#isFile(path))])];
  }

  /** Whether `move` has work to do, for which the service must stop. */
  get needsStop(): boolean {
    const files = new SharedFiles(this.#places, this.#account, this.#changes);
    return this.shared.some((one) => files.findUnlinked(one).length > 0);
  }

  /** Lets the user read what the app's folder has, and the files that Limpet's flags name. Returns whether it could not before. */
  openForReading(former: Account | null): boolean {
    const [account, { outside, secretFile }] = [this.#account, this.#named];
    if (account.uid === 0) return false;
    // Limpet reads its secret file only if no group can.
    if (secretFile !== null && existsSync(secretFile) && giveTo(account, realpathSync(secretFile), this.#changes))
      this.#changes.say(`gave ${secretFile} to the user ${account.name}`);
    const shared = join(stateFolderOf(this.#plan.name), 'shared');
    const below = (root: string) =>
      statOf(root)?.isDirectory() ? findClosed(root, account).map((path) => join(root, path)) : [];
    const closed = [
      ...[this.#folder, shared].flatMap(below),
      ...outside.filter((path) => statOf(path)?.isFile() && !may(account, '-r', path)),
    ];
    const opened = new Set(closed.filter((path) => letRead(path, account, former, this.#changes)));
    const others = closed.filter((path) => !opened.has(path) && !may(account, '-r', path));
    if (opened.size > 0) this.#changes.say(`let the user ${account.name} read ${listed(outermost([...opened]))}`);
    if (others.length > 0)
      this.#changes.say(
        `warning: the user ${account.name} cannot read ${listed(others)}, which another group uses. If the app needs that, add the user to the group with usermod -aG, and restart the service`,
      );
    return opened.size > 0;
  }

  /** Moves the shared paths to their one place, and links them. */
  move(): void {
    const files = new SharedFiles(this.#places, this.#account, this.#changes);
    for (const one of this.shared) {
      if (files.findUnlinked(one).length === 0) continue;
      files.gather(
        one,
        this.#data.some((path) => isInside(path, one.path)),
      );
      const home = files.homeOf(one.path);
      if (statOf(home) === undefined && !isFileName(one.path)) this.#changes.makeFolder(home, this.#account);
      if (!this.#plan.hasReleases) this.#changes.say(`moved ${one.path} to ${home}, and left a link in its place`);
    }
  }

  /** Call it after `move`. It also tells the hook and the operator which paths are shared. Returns whether an owner has changed. */
  openForWriting(): boolean {
    const { name, hasReleases } = this.#plan;
    const [account, state] = [this.#account, stateFolderOf(name)];
    const given = this.#data.filter((path) => !hasLinkAbove(this.#folder, path) && this.#letWrite(path));
    if (given.length > 0) this.#changes.say(`let the user ${account.name} write ${listed(given)}`);
    if (!hasReleases) {
      const closed = findOwnFiles(this.#folder, []).data.filter(
        (path) => !canWrite(account, join(this.#folder, path)) && !this.#data.includes(path),
      );
      if (closed.length > 0)
        this.#changes.say(
          `warning: ${listed(closed)} ${closed.length === 1 ? 'is' : 'are'} read-only for the app. If it writes there, run: ${remedy(name, '--writable', closed)}`,
        );
      return given.length > 0;
    }
    this.#changes.write(sharedListOf(state), formatSharedList(this.shared), (step) => asUser(account, step));
    const paths = printable(this.shared.map(({ path }) => path).join(', '));
    this.#changes.say(
      paths === ''
        ? 'each release has only what is pushed and built. Name secrets and data that must outlive it with --shared <path>'
        : `all releases share ${paths} in ${state}/shared. Add more with --shared <path>`,
    );
    return given.length > 0;
  }

  #letWrite(path: string): boolean {
    const [account, own] = [this.#account, join(this.#folder, path)];
    const home = join(stateFolderOf(this.#plan.name), 'shared', path);
    if (statOf(own) === undefined) {
      this.#changes.makeFolder(join(own, '..'));
      this.#changes.makeFolder(own, account);
      return true;
    }
    // A database that the app has yet to make.
    if (!existsSync(own) && readlinkSync(own) === home) return false;
    const real = existsSync(own) ? realpathSync(own) : own;
    // The app may have changed a link, so root gives away only what is at the path itself, or at its shared place.
    if (existsSync(own) && (real === own || real === join(this.#places.state, 'shared', path)))
      return ['', ...sqliteEndings].filter((ending) => giveTo(account, real + ending, this.#changes)).length > 0;
    if (!canWrite(account, own))
      this.#changes.say(
        `warning: ${printable(path)} is a link to ${printable(real)}, which the app cannot write. Run: ${printable(formatCommand(['chown', '-R', account.name, real]))}`,
      );
    return false;
  }
}

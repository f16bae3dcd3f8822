import { hash } from 'node:crypto';
import { existsSync, readFileSync, realpathSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { type AppOptions, type Config, type ReleaseLink, readEnvFile } from '@limpet/config';
import { attempt, messageOf } from '@limpet/core';
import { type AppProgram, type AppVersion, type DesiredState, initialDesiredState } from '../base/desired-state.ts';
import { badCommand } from '../base/events.ts';

/*
 * Release folders behind a link such as `current`. A version records the folder that the link pointed to at its start, deploy or restart,
 * and its workers always start there. So a crash never changes the code, and the folder of the first start may be deleted.
 */

/** All that a worker of one version is started with, except the variables of `VersionVariables`. */
export type WorkerProgram = Omit<AppOptions, 'release' | 'firstRelease' | 'releaseConfig' | 'bare' | 'env'>;

/** Moves a path, or the path in a flag or URL, from the release to `folder`. */
export function inFolder(text: string, release: ReleaseLink | undefined, folder: string | null): string {
  if (release === undefined || folder === null) return text;
  const [, prefix = '', path = ''] = /^(--[\w-]+=)?(.*)$/s.exec(text) ?? [];
  if (path.startsWith('file:///')) return prefix + pathToFileURL(inFolder(fileURLToPath(path), release, folder)).href;
  const root = [release.link, release.folder].find((one) => path === one || path.startsWith(one + sep));
  return root === undefined ? text : prefix + join(folder, path.slice(root.length));
}

const targetOf = (release: ReleaseLink | undefined): string | null =>
  attempt(() => (release === undefined ? null : realpathSync(release.link)), null);

/** Whether a link points to the program's release now. A push tests its release before it moves the link. */
export const isLinked = ({ release }: AppProgram): boolean => targetOf(release) === release?.folder;

/**
 * While a push deploys a version, its link still leads to the old release. So paths through the link are moved to the version's own release
 * in a command or a variable, unless both lead to the same shared file.
 */
export function inOwnRelease(
  text: string,
  { program, awaitsLink }: Pick<AppVersion, 'program' | 'awaitsLink'>,
): string {
  if (!awaitsLink || program?.release === undefined) return text;
  const { link, folder } = program.release;
  const realOf = (path: string): string => attempt(() => realpathSync(path), path);
  return text.replace(new RegExp(`${RegExp.escape(link)}(/[\\w./@+-]*|(?![\\w.-]))`, 'g'), (path, rest: string) =>
    realOf(path) === realOf(folder + rest) ? path : folder + rest,
  );
}

/** Replaces the link at once, so that no start finds it missing. */
export function moveLink({ link, folder }: ReleaseLink, warn: (why: string) => void): void {
  const draft = `${link}.new-by-limpet`;
  try {
    rmSync(draft, { force: true });
    symlinkSync(folder, draft);
    renameSync(draft, link);
  } catch (error) {
    warn(`${link} cannot be pointed to ${folder}, so the next start will not serve that release: ${messageOf(error)}`);
  }
}

/** One of Limpet's own files. If it was deleted with its release, the copy in the present release takes its place. */
export const ownFile = (url: URL, app: AppOptions | null): URL =>
  existsSync(url) ? url : new URL(inFolder(url.href, app?.firstRelease ?? app?.release, targetOf(app?.release)));

const releaseOf = (app: AppOptions, { program }: Pick<AppVersion, 'program'>): ReleaseLink | undefined =>
  (program ?? app).release;

/** The line that the version's workers give to the shell; undefined if they load the app. */
export const commandOf = (app: AppOptions, { program }: Pick<AppVersion, 'program'>): string | undefined =>
  (program ?? app).command;

/** Throws if the version's file or folder is missing; the message names it. */
export function programOf(
  app: AppOptions,
  version: Pick<AppVersion, 'program' | 'folder' | 'awaitsLink'>,
): WorkerProgram {
  const { program, folder = null } = version;
  const release = releaseOf(app, version);
  const own = (text: string): string => inFolder(text, release, folder);
  // What a deployed version takes from the start is in its own release if both have the same link.
  const startFolder = release?.link === app.release?.link ? folder : targetOf(app.release);
  const shared = (text: string): string => inFolder(text, app.release, startFolder);
  const file = own(program?.file ?? app.file);
  const base = (program?.isOfConfig && app.bare) || app;
  const cwd = program?.cwd === undefined ? shared(base.cwd) : own(program.cwd);
  const missing = [folder, cwd, dirname(file)].find((path) => path !== null && !existsSync(path));
  if (missing !== undefined) throw new Error(`its folder ${missing} is missing: restore it, or deploy again`);
  const preload = new URL(inFolder(app.preload.href, app.firstRelease ?? app.release, startFolder));
  const command = commandOf(app, version);
  return {
    file,
    cwd,
    ...(command !== undefined && { command: inOwnRelease(command, version) }),
    args: program?.args?.map(own) ?? base.args.map(shared),
    nodeArgs: [...base.nodeArgs.map(shared), ...(program?.nodeArgs ?? []).map(own)],
    preload: existsSync(preload) ? preload : ownFile(app.preload, app),
  };
}

/** The variables that its deploy has given to the version. Throws if one of their files cannot be read. */
export function readOwnVariables({ program, folder }: AppVersion): AppOptions['env'] {
  const files = (program?.envFiles ?? []).map((path) => inFolder(path, program?.release, folder ?? null));
  return Object.assign({}, ...files.map(readEnvFile), program?.env);
}

/** The version's file, in the release that it runs. */
export const fileOf = (app: AppOptions, version: AppVersion): string =>
  inFolder(version.program?.file ?? app.file, releaseOf(app, version), version.folder ?? null);

/** Read once for each version, because a later build may replace its file. */
const digests = new WeakMap<object, string>();

/** Of the version's file, by which machines recognise a version that they have named differently. Empty if it cannot be read. */
export function digestOf(app: AppOptions, version: AppVersion): string {
  const digest = (): string => hash('sha256', readFileSync(fileOf(app, version)), 'base64url');
  return attempt(() => digests.getOrInsertComputed(version.program ?? app, digest), '');
}

/** The release that the version's link points to now; undefined without a link. Throws LIMPET_BAD_COMMAND if the app is not there. */
export function resolveLink(app: AppOptions, version: AppVersion): string | undefined {
  const release = releaseOf(app, version);
  if (release === undefined) return undefined;
  const folder = version.awaitsLink ? release.folder : targetOf(release);
  if (folder === null) throw badCommand(`${release.link} points to no folder: point it to a release`);
  const file = fileOf(app, { ...version, folder });
  if (!existsSync(file)) throw badCommand(`${release.link} points to ${folder}, but there is no ${file}`);
  return folder;
}

/**
 * The version's program for another deploy, in the named release, or else in the one that its link points to now. Throws
 * LIMPET_BAD_COMMAND if its file is missing.
 */
export function repeatProgram(
  app: AppOptions,
  version: AppVersion,
  { cwd, envFiles = [], release: named }: Pick<AppProgram, 'cwd' | 'envFiles' | 'release'>,
): AppProgram {
  const release = releaseOf(app, version);
  const folder = named?.folder ?? resolveLink(app, version) ?? null;
  const { program } = version;
  const own = (text: string): string => inFolder(text, release, folder);
  const file = own(program?.file ?? app.file);
  if (!existsSync(file)) throw badCommand(`the running app's file ${file} is missing: name the file to deploy`);
  const ownCwd = cwd ?? (program?.cwd && own(program.cwd));
  const command = commandOf(app, version);
  return {
    ...program,
    file,
    ...(command !== undefined && { command, file: ownCwd ?? file }),
    nodeArgs: program?.nodeArgs.map(own) ?? [],
    envFiles: [...new Set([...(program?.envFiles?.map(own) ?? []), ...envFiles])],
    ...(program?.args && { args: program.args.map(own) }),
    ...(ownCwd && { cwd: ownCwd }),
    ...(release && folder !== null && { release: { link: release.link, folder } }),
  };
}

/** The release in which a start serves the deployed version: the one that its link names, unless a rollback has withdrawn that. */
function chooseFolder(app: AppOptions, version: AppVersion, withdrawn: string | undefined): string | undefined {
  const folder = targetOf(releaseOf(app, version));
  const isUsable = folder !== null && folder !== withdrawn && existsSync(fileOf(app, { ...version, folder }));
  return isUsable ? folder : version.folder;
}

/** A deploy of one node makes its version the main one before that has started, and a rollback only after the failed one has ended. */
function findLastServed({ versions, rollout }: DesiredState): AppVersion {
  const named = (name: string): AppVersion => versions.find((version) => version.name === name) ?? versions[0];
  if (rollout === null) return versions[0];
  const [from, to] = [named(rollout.from), named(rollout.to)];
  // Of a push, only the link says whether it has succeeded.
  if (to.awaitsLink) return to.program !== null && isLinked(to.program) ? to : from;
  if (from.awaitsLink) return to;
  if (rollout.kind !== 'stop-first') return versions[0];
  return rollout.isRollback || rollout.stage === 'watch' ? to : from;
}

/** The desired state of a start, and what the operator should know about it. `before`: of the last cluster in this run directory. */
export function planStart(
  { app, nodes, keepDeploy, runDir, tested }: Pick<Config, 'app' | 'nodes' | 'keepDeploy' | 'runDir' | 'tested'>,
  before: DesiredState | null,
): { readonly desired: DesiredState; readonly warnings: readonly string[] } {
  const initial = initialDesiredState(nodes, before);
  if (app === null) return { desired: initial, warnings: [] };
  const { release } = app;
  const given: AppVersion = {
    ...initial.versions[0],
    ...(release && { folder: release.folder }),
    ...(tested && { name: tested.name, nodes: tested.nodes }),
  };
  const fresh: DesiredState = { ...initial, versions: [given] };
  const warnings = [];
  // Other links may never change, such as /tmp on macOS.
  if (release !== undefined && inFolder(runDir, release, sep) !== runDir && basename(release.link) === 'current')
    warnings.push(
      `the run directory is inside the release that ${release.link} points to: commands will not find it after the symlink changes. Set --run-dir to a folder outside`,
    );
  if (before?.isDeployed !== true) return { desired: fresh, warnings };

  const { withdrawn } = before;
  const last = findLastServed(before);
  const { name, program } = last;
  // The options of this start are made for the one kind of app or for the other.
  if ((commandOf(app, last) === undefined) !== (app.command === undefined)) return { desired: fresh, warnings };
  // The link has been moved while no cluster ran, and the configuration file of that release may name another app.
  const isReplaced = program?.release?.link === release?.link && ![last.folder, withdrawn].includes(release?.folder);
  if (app.bare !== undefined && isReplaced) return { desired: fresh, warnings };
  const folder = chooseFolder(app, last, withdrawn);
  const deployed: AppVersion = { ...initial.versions[0], name, program, ...(folder !== undefined && { folder }) };
  const [file, givenFile] = [fileOf(app, deployed), fileOf(app, given)];
  const isOther = file !== givenFile || commandOf(app, deployed) !== app.command;
  const givenName = file === givenFile ? 'the command of this start' : givenFile;
  if (keepDeploy && existsSync(file)) {
    if (isOther)
      warnings.push(`serving ${name} (${file}), which was deployed last, instead of ${givenName} (--keep-deploy)`);
    return { desired: { ...initial, versions: [deployed], isDeployed: true, withdrawn }, warnings };
  }
  if (isOther) {
    const why = keepDeploy ? 'that file is missing' : 'to serve that version, start with --keep-deploy';
    warnings.push(`serving ${givenName}, not ${name} (${file}), which was deployed last: ${why}`);
  }
  return { desired: fresh, warnings };
}

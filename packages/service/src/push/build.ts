import { globSync, mkdtempSync, rmSync } from 'node:fs';
import { delimiter, join, relative } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt, LimpetError, printable } from '@limpet/core';
import { tryProgram } from '../machine/machine.ts';
import { foldersUpTo } from '../releases/app-dir.ts';
import { appFolderOf } from '../releases/release-record.ts';
import { type BuildVariables, chooseBuildVariables, namesVariable, readBuildEnv } from './build-variables.ts';
import {
  describeMissingManager,
  describeOtherVersion,
  findProject,
  frozenInstallOf,
  type LockFile,
  missingLockFile,
} from './package-manager.ts';
import type { PushSite } from './site.ts';

/** What the flags of the hook say about the build. */
export interface BuildOptions {
  /** The owner's command, which replaces the install and the build script. */
  readonly line: string | undefined;
  readonly buildEnv: readonly string[];
  readonly skipsSubmodules: boolean;
}

export interface BuildRequest {
  readonly site: PushSite;
  readonly commit: string;
  readonly build: BuildOptions;
  /** Rejects with a LimpetError if the variables cannot be read. */
  readAppVariables(release: string): Promise<NodeJS.ProcessEnv>;
  say(line: string): void;
}

interface Build extends BuildRequest {
  /** Its TMPDIR. Tools such as Hugo keep a cache under a fixed name there, which in /tmp may belong to another user. */
  readonly temporary: string;
}

const temporaryPrefix = 'build-tmp-';

/** Throws LIMPET_USAGE. */
export function readBuild({ flags }: Pick<Invocation, 'flags'>): BuildOptions {
  const [line] = flags.get('--build') ?? [];
  // An empty command exits with 0, and may come from a variable that is not set.
  if (line?.trim() === '') throw usageError('--build needs a command. To build nothing, use --build true');
  return { line, buildEnv: readBuildEnv({ flags }), skipsSubmodules: Boolean(flags.get('--no-submodules')?.length) };
}

/** Builds the release, which has the files of the commit. Returns why that has failed, or null. `files` lists those files. */
export async function buildRelease(
  request: BuildRequest,
  release: string,
  files: readonly string[],
): Promise<string | null> {
  const { site, build } = request;
  // A killed push has left its folder.
  removeTemporaryFolders(site);
  const started = { ...request, temporary: mkdtempSync(join(site.folder, temporaryPrefix)) };
  try {
    return build.line === undefined
      ? await buildPackage(started, release, files)
      : await runOwnBuild(started, release, files, build.line);
  } catch (error) {
    if (!(error instanceof LimpetError)) throw error;
    return `the build cannot start: ${error.message}`;
  } finally {
    removeTemporaryFolders(site);
  }
}

function removeTemporaryFolders({ folder }: PushSite): void {
  for (const name of globSync(`${temporaryPrefix}??????`, { cwd: folder })) {
    // Go makes its folders read-only.
    tryProgram(['chmod', '-R', 'u+rwX', join(folder, name)]);
    // A daemon of the build may still write there. The next push tries again.
    attempt(() => rmSync(join(folder, name), { recursive: true, force: true }), undefined);
  }
}

async function runOwnBuild(request: Build, release: string, files: readonly string[], line: string) {
  const app = prepareBuild(request, await readVariables(request, release), [line, ...files]);
  // The command may install these programs itself.
  const programs = foldersUpTo(release, request.site.appDir).map((folder) => join(folder, 'node_modules/.bin'));
  const PATH = joinPaths(...programs, app.PATH, process.env.PATH);
  request.say(`Building with: ${line}`);
  return runStep(request, appFolderOf(release), ['/bin/sh', '-c', line], { ...app, PATH });
}

async function buildPackage(request: Build, release: string, files: readonly string[]) {
  const { lockFile, lacksLockFile, script } = findProject(foldersUpTo(release, request.site.appDir));
  if (lacksLockFile) return missingLockFile;
  const needsVariables = script !== undefined || (lockFile !== undefined && namesVariable(request.build.buildEnv));
  const variables = needsVariables ? await readVariables(request, release) : null;
  const failure = lockFile === undefined ? null : installPackages(request, release, lockFile, variables?.install);
  if (failure !== null || script === undefined || variables === null) return failure;
  const app = prepareBuild(request, variables, [script.line, ...files]);
  const command = [lockFile?.manager ?? 'npm', 'run', 'build'];
  request.say(`Building with: ${formatCommand(command)}${describePlace(request, release, script.folder)}`);
  // The script needs the same Node and the same package manager as the install.
  return runStep(request, script.folder, command, { ...app, PATH: joinPaths(process.env.PATH, app.PATH) });
}

const describePlace = ({ site }: Build, release: string, folder: string): string =>
  site.appDir === '' ? '' : ` (in ${relative(release, folder) || "the repository's top folder"})`;

function installPackages(request: Build, release: string, lockFile: LockFile, env: NodeJS.ProcessEnv = {}) {
  const { site, say } = request;
  const { folder, manager, choice } = lockFile;
  if (choice !== undefined) say(choice);
  const ask = (...words: readonly string[]) => site.run(folder, words, { env, stdio: ['ignore', 'pipe', 'ignore'] });
  if (ask('/bin/sh', '-c', `command -v ${manager}`).status !== 0) return describeMissingManager(lockFile);
  const askVersion = () => /^\d+\.\d+\.\d+/m.exec(String(ask(manager, '--version').stdout))?.[0];
  const install = frozenInstallOf(manager, askVersion);
  say(`Installing with: ${formatCommand(install)}${describePlace(request, release, folder)}`);
  // With NODE_ENV=production, some package managers skip the development dependencies.
  const failure = runStep(request, folder, install, { ...env, NODE_ENV: undefined });
  if (failure === null) return null;
  const advice =
    describeOtherVersion(lockFile, askVersion()) ??
    `If ${manager} needs one of the app's variables, such as the token of a private registry, ${adviseFlag(site, '--build-env <name>')}`;
  return `${failure}. ${advice}`;
}

function runStep({ site, commit, temporary }: Build, folder: string, words: readonly string[], env: NodeJS.ProcessEnv) {
  const { status, error } = site.run(folder, words, {
    env: { ...env, PWD: folder, TMPDIR: temporary, SOURCE_VERSION: commit },
  });
  return status === 0 ? null : `the build has failed${error === undefined ? '' : ` (${error.message})`}`;
}

const joinPaths = (...paths: readonly (string | undefined)[]): string => paths.filter(Boolean).join(delimiter);

/** How the owner gives the hook another flag. */
export const adviseFlag = ({ service }: PushSite, flag: string): string =>
  service === undefined
    ? `add ${flag} to limpet receive in the hook`
    : `run on the server, as root: limpet service install --name ${service.name} ${flag}`;

async function readVariables(request: BuildRequest, release: string): Promise<BuildVariables> {
  const app = await request.readAppVariables(release);
  const { withoutPreloads } = await import('@limpet/supervisor');
  // A preloaded module may not exist until the build has installed or compiled it.
  const usable = { ...app, NODE_OPTIONS: withoutPreloads(app.NODE_OPTIONS) };
  const variables = chooseBuildVariables(usable, request.build.buildEnv, process.env);
  if (variables.missing.length > 0)
    request.say(`warning: --build-env names variables that the app does not have: ${variables.missing.join(', ')}`);
  return variables;
}

/** Says what the build does not get, and returns its variables. `texts` are the build's command and the names of its files. */
function prepareBuild(
  { site, say }: BuildRequest,
  { build, withheld }: BuildVariables,
  texts: readonly string[],
): NodeJS.ProcessEnv {
  if (withheld.length > 0) {
    say(`The build does not get these variables of the app: ${printable(withheld.join(', '))}`);
    say(`To pass one, ${adviseFlag(site, '--build-env <name>')}`);
  }
  return {
    // An install inside the build needs the development dependencies, in spite of NODE_ENV=production.
    npm_config_include: 'dev',
    // Yarn 1 and pnpm 9 know only this variable, about which npm prints a warning.
    ...(texts.some((text) => /yarn|pnpm/.test(text)) && { NPM_CONFIG_PRODUCTION: 'false' }),
    ...build,
  };
}

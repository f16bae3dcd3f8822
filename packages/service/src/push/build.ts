import { delimiter, join } from 'node:path';
import { readManifest } from '@limpet/cli-base/app/app-file';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { LimpetError } from '@limpet/core';
import {
  describeMissingManager,
  findLockFile,
  frozenInstallOf,
  hasDependencies,
  missingLockFile,
} from './package-manager.ts';
import type { PushSite } from './site.ts';

export interface BuildRequest {
  readonly site: PushSite;
  readonly commit: string;
  /** The owner's command, which replaces the install and the build script. */
  readonly build: string | undefined;
  /** Rejects with a LimpetError if the variables cannot be read. */
  readAppVariables(release: string): Promise<NodeJS.ProcessEnv>;
  say(line: string): void;
}

/** Undefined without `--build`. Throws LIMPET_USAGE. */
export function readBuild({ flags }: Pick<Invocation, 'flags'>): string | undefined {
  const [line] = flags.get('--build') ?? [];
  // An empty command exits with 0, and may come from a variable that is not set.
  if (line?.trim() === '') throw usageError('--build needs a command. To build nothing, use --build true');
  return line;
}

/** Builds the release, which has the files of the commit. Returns why that has failed, or null. `files` lists those files. */
export async function buildRelease(
  request: BuildRequest,
  release: string,
  files: readonly string[],
): Promise<string | null> {
  try {
    return request.build === undefined
      ? await buildPackage(request, release, files)
      : await runOwnBuild(request, release, files, request.build);
  } catch (error) {
    if (!(error instanceof LimpetError)) throw error;
    return `the build cannot start: ${error.message}`;
  }
}

async function runOwnBuild(request: BuildRequest, release: string, files: readonly string[], line: string) {
  const app = await readBuildVariables(request, release, [line, ...files]);
  // The command may install these programs itself.
  const PATH = joinPaths(join(release, 'node_modules/.bin'), app.PATH, process.env.PATH);
  request.say(`Building with: ${line}`);
  return runStep(request, release, ['/bin/sh', '-c', line], { ...app, PATH });
}

async function buildPackage(request: BuildRequest, release: string, files: readonly string[]) {
  const { site, say } = request;
  const manifest = readManifest(release);
  if (manifest === null) return null;
  const lockFile = findLockFile(release);
  if (lockFile === undefined && hasDependencies(manifest)) return missingLockFile;
  if (lockFile !== undefined) {
    const { manager } = lockFile;
    const ask = (...words: readonly string[]) => site.run(release, words, { stdio: ['ignore', 'pipe', 'inherit'] });
    if (ask('/bin/sh', '-c', `command -v ${manager}`).status !== 0) return describeMissingManager(lockFile);
    const install = frozenInstallOf(manager, () => String(ask(manager, '--version').stdout));
    say(`Installing with: ${formatCommand(install)}`);
    // With NODE_ENV=production, some package managers skip the development dependencies.
    const failure = runStep(request, release, install, { NODE_ENV: undefined });
    if (failure !== null) return failure;
  }
  const script = manifest.scripts?.build;
  if (typeof script !== 'string') return null;
  const app = await readBuildVariables(request, release, [script, ...files]);
  const command = [lockFile?.manager ?? 'npm', 'run', 'build'];
  say(`Building with: ${formatCommand(command)}`);
  // The script needs the same Node and the same package manager as the install.
  return runStep(request, release, command, { ...app, PATH: joinPaths(process.env.PATH, app.PATH) });
}

function runStep({ site, commit }: BuildRequest, release: string, words: readonly string[], env: NodeJS.ProcessEnv) {
  const { status, error } = site.run(release, words, { env: { ...env, PWD: release, SOURCE_VERSION: commit } });
  return status === 0 ? null : `the build has failed${error === undefined ? '' : ` (${error.message})`}`;
}

const joinPaths = (...paths: readonly (string | undefined)[]): string => paths.filter(Boolean).join(delimiter);

/** `texts` are the build's command and the names of its files. */
async function readBuildVariables(
  request: BuildRequest,
  release: string,
  texts: readonly string[],
): Promise<NodeJS.ProcessEnv> {
  const app = await request.readAppVariables(release);
  const { withoutPreloads } = await import('@limpet/supervisor');
  // These describe the cluster that serves. A build that starts a server must not try the site's port or run directory.
  const own = Object.entries(app).filter(([name]) => !/^(?:LIMPET_\w+|PORT)$/.test(name));
  return {
    // An install inside the build needs the development dependencies, in spite of NODE_ENV=production.
    npm_config_include: 'dev',
    // Yarn 1 and pnpm 9 know only this variable, about which npm prints a warning.
    ...(texts.some((text) => /yarn|pnpm/.test(text)) && { NPM_CONFIG_PRODUCTION: 'false' }),
    ...Object.fromEntries(own),
    // A preloaded module may not exist until the build has installed or compiled it.
    ...(app.NODE_OPTIONS !== undefined && { NODE_OPTIONS: withoutPreloads(app.NODE_OPTIONS) }),
  };
}

import { accessSync, constants, statSync } from 'node:fs';
import { basename, dirname, join, relative, resolve } from 'node:path';
import type { AppCommand } from '@limpet/cli-base/app/app-command';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { findReleaseLink, logicalFolder } from '@limpet/cli-base/app/release-link';
import { parseStaticFolder, planPools, refuseProblems, type Settings, type StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import { findWritablePaths, isInside, readServices, realOf } from '@limpet/service';

type Shell = Parameters<typeof logicalFolder>[0];

interface StaticRequest {
  readonly settings: Settings;
  readonly app: AppCommand | null;
  readonly configFile: string | null;
}

interface PrivatePath {
  readonly path: string;
  readonly what: string;
}

/** Undefined without `--static`. Throws LIMPET_OPTIONS if a folder is missing, or would expose the app. */
export function planStatic(request: StaticRequest, shell: Shell): StaticPlan | undefined {
  const { settings, app } = request;
  if (settings.static.length === 0) return undefined;
  const folders = settings.static.map(parseStaticFolder);
  const privatePaths = listPrivatePaths(request, app?.cwd ?? shell.folder);
  refuseProblems(folders.flatMap(({ folder }) => findProblem(folder, app === null ? [] : privatePaths) ?? []));
  // Without an app, moving a symlink such as `current` is the deploy. So the paths have to lead through that symlink.
  const { release } = findReleaseLink({ file: join(shell.folder, '*'), cwd: null }, shell);
  const { folder: real, link } = release ?? { folder: shell.folder, link: logicalFolder(shell) };
  const named = (path: string): string =>
    app === null && isInside(path, real) ? join(link, path.slice(real.length)) : path;
  const served = folders.map(({ prefix, folder }) => ({ prefix, folder: named(folder) }));
  const paths = served.map(({ folder }) => folder);
  const isAlone = app === null && planPools(settings).length === 0;
  // Without an app, only the name of the served folder itself counts: another program may save visitors' files there.
  const isUploads = (folder: string): boolean =>
    isAlone ? /^uploads?$/i.test(basename(folder)) : uploadsPattern.test(relative(shell.folder, folder));
  return {
    folders: served.toSorted((one, other) => other.prefix.length - one.prefix.length),
    withheld: privatePaths
      .filter(({ what }) => what !== workingDirectory)
      .map(({ path, what }) => ({ path: named(path), why: `it belongs to ${what}` })),
    ...(app === null && { cwd: named(shell.folder) }),
    ...(isAlone && { isAlone }),
    ...(settings.publish.length > 0 && { published: settings.publish }),
    sandboxed: [
      ...[...paths, app?.release?.link ?? []].flat().flatMap(findSharedFolder),
      // The balancer sees only the last name of a folder, and only after it has resolved the symlinks.
      ...folders.flatMap(({ folder }) => (isUploads(folder) ? named(folder) : [])),
      ...findWritablePaths(shell.environment.LIMPET_SERVICE_NAME, paths, app !== null),
    ],
  };
}

/** The bad lines of `_headers`, and the list of withheld files. Throws like `planStatic`. */
export async function checkStatic(
  request: StaticRequest,
  { folder, environment }: Shell,
): Promise<Record<'problems' | 'withheld', readonly string[]>> {
  // A visitor's upload must not fail a push, so the check needs the service's writable paths too.
  const service = readServices().find(({ runDir }) => runDir === request.settings.runDir);
  const plan = planStatic(request, { folder, environment: { LIMPET_SERVICE_NAME: service?.name, ...environment } });
  if (plan === undefined) return { problems: [], withheld: [] };
  const { describeWithheld, findHeaderProblems } = await import('@limpet/balancer/static-survey');
  return { problems: findHeaderProblems(plan), withheld: await describeWithheld(plan) };
}

/** Django keeps its uploads in `media`. A folder further below may be a site on a mounted disk. */
const uploadsPattern = /(?:^|\/)(?:uploads?(?:\/|$)|media$)/i;

const workingDirectory = "the app's working directory";

function listPrivatePaths({ settings, app, configFile }: StaticRequest, cwd: string): readonly PrivatePath[] {
  const { runDir, sessionLog, envFile, secretFile, tlsKey, store, nodeArgs } = settings;
  const line = [...nodeArgs, ...(app?.nodeArgs ?? []), app?.command ?? ''].join(' ');
  const named = (pattern: RegExp): readonly string[] =>
    Array.from(line.matchAll(pattern), ([, path = '']) => resolve(cwd, path)).filter((path) => realOf(path) !== null);
  const kinds = {
    "the app's source": [
      // The file of a command is only the folder in which the command runs.
      ...(app?.command === undefined ? [app?.file] : named(/([^\s'"=]+\.[cm]?[jt]s)(?![^\s'"])/g)),
      typeof store === 'object' && store.place.kind === 'module' ? store.place.file : null,
    ],
    [workingDirectory]: [app && cwd],
    'an env file': [...envFile, ...named(/--env-file(?:-if-exists)?[= ]['"]?([^\s'"]+)/g)],
    'a key': [secretFile, ...tlsKey],
    'the configuration': [configFile],
    'the run directory': [runDir, sessionLog],
  };
  return Object.entries(kinds).flatMap(([what, paths]) => paths.flatMap((path) => (path ? { path, what } : [])));
}

function findProblem(folder: string, privatePaths: readonly PrivatePath[]): string | null {
  const root = realOf(folder);
  if (root === null || !statSync(root).isDirectory()) return `--static names ${folder}, but there is no such folder`;
  // An unset variable makes this of `--static $DIST/`.
  if (root === '/') return `--static ${folder} would serve every file of this machine: name the site's folder`;
  if (!attempt(() => accessSync(root, constants.X_OK) ?? true, false))
    return `--static names ${folder}, but Limpet's user may not open that folder`;
  // A symlink in the folder shows that its target belongs there, although the target is not served.
  const placesOf = (path: string): readonly string[] => [
    realOf(path) ?? path,
    join(realOf(dirname(path)) ?? dirname(path), basename(path)),
  ];
  const exposed = privatePaths.find(({ path }) => placesOf(path).some((one) => isInside(one, root)));
  return exposed === undefined
    ? null
    : `--static ${folder} contains ${exposed.what}, ${exposed.path}: move the public files to a folder of their own, such as public`;
}

/** Releases behind a symlink `current` keep their data in `shared` beside it. */
const findSharedFolder = (path: string): readonly string[] =>
  foldersFrom(path)
    .filter((folder) => basename(folder) === 'current')
    .map((link) => join(dirname(link), 'shared'));

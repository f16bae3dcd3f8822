import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import type { AppOptions, Config, StaticPlan } from '@limpet/config';
import { attempt } from '@limpet/core';
import type { AppVersion } from '../base/desired-state.ts';
import { fileOf, inFolder, programOf } from './releases.ts';

const isInside = (path: string, folder: string): boolean => (path + sep).startsWith(folder + sep);

const realOf = (path: string): string => attempt(() => realpathSync(path), path);

/** The files of `--static` for one version of the app. Undefined without `--static`. */
export function staticPlanOf(
  { app, staticPlan }: Pick<Config, 'app' | 'staticPlan'>,
  version: AppVersion,
): StaticPlan | undefined {
  if (app === null || staticPlan === undefined) return staticPlan;
  const placesOf = (path: string): readonly string[] => listPlaces(app, version, path);
  const folders = staticPlan.folders.map(({ prefix, folder }) => {
    const places = placesOf(folder);
    return { prefix, folder: places.find((place) => existsSync(place)) ?? places[0] ?? folder };
  });
  // The start has checked only its own program.
  const source = realOf(fileOf(app, version));
  const withSource = folders.filter(({ folder }) => isInside(source, realOf(folder)));
  return {
    ...staticPlan,
    folders,
    withheld: [
      ...staticPlan.withheld.flatMap(({ path, why }) => placesOf(path).map((place) => ({ path: place, why }))),
      ...withSource.map(({ folder }) => ({ path: folder, why: `its folder contains the source of ${version.name}` })),
      ...(version.program?.envFiles ?? []).map((path) => ({
        path: inFolder(path, version.program?.release, version.folder ?? null),
        why: 'it belongs to an env file',
      })),
    ],
    sandboxed: staticPlan.sandboxed.flatMap(placesOf),
  };
}

/** Where the version may have a path that the start has named. The place that fits best comes first. */
function listPlaces(app: AppOptions, version: AppVersion, named: string): readonly string[] {
  const { release } = app;
  const atStart = (path: string): string => inFolder(path, release, release?.folder ?? null);
  const path = atStart(named);
  const hasSameLink = (version.program ?? app).release?.link === release?.link;
  if (release !== undefined && hasSameLink && isInside(path, release.folder))
    return [inFolder(path, release, version.folder ?? null)];
  const cwd = atStart(app.cwd);
  const moved = (from: string, to: string): readonly string[] =>
    isInside(path, from) ? [join(to, path.slice(from.length))] : [];
  const [startCode, ownCode] = withoutCommonEnd(atStart(app.file), fileOf(app, version));
  const ownCwd = attempt(() => programOf(app, version).cwd, cwd);
  // The app writes its uploads relative to its working directory, wherever its code is.
  return [...new Set([...(isInside(cwd, startCode) ? [] : moved(startCode, ownCode)), ...moved(cwd, ownCwd), path])];
}

/** `v1/dist/app.js` and `v2/dist/app.js` give `v1` and `v2`. */
function withoutCommonEnd(one: string, other: string): readonly [string, string] {
  const isCommon = one !== other && basename(one) === basename(other);
  return isCommon ? withoutCommonEnd(dirname(one), dirname(other)) : [one, other];
}

import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AppOptions, StaticPlan } from '@limpet/config';
import { afterAll, expect, test } from 'vitest';
import { type AppProgram, initialDesiredState } from '../base/desired-state.ts';
import { staticPlanOf } from './static-plans.ts';

const site = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-plans-')));
const at = (path: string): string => join(site, path);
for (const path of ['a/public', 'a/media', 'b/public', 'b/media', 'media']) mkdirSync(at(path), { recursive: true });
afterAll(() => rmSync(site, { recursive: true }));

function planOf(start: Partial<AppOptions>, folder: string, program: Partial<AppProgram>): StaticPlan | undefined {
  const common = { file: at('a/app.js'), args: [], nodeArgs: [], env: {}, cwd: site };
  const app = { ...common, preload: new URL(import.meta.url), ...start };
  const version = {
    ...initialDesiredState(1, null).versions[0],
    program: { file: at('b/app.js'), nodeArgs: [], ...program },
    ...(program.release && { folder: program.release.folder }),
  };
  const staticPlan = { folders: [{ prefix: '', folder: at(folder) }], withheld: [], sandboxed: [at(folder)] };
  return staticPlanOf({ app, staticPlan }, version);
}

const linkTo = (release: string) => ({ release: { link: at('current'), folder: at(release) } });

test.each([
  ['is named through the symlink', linkTo('a'), 'current/public', linkTo('b'), 'b/public'],
  ['is in the release', { ...linkTo('a'), cwd: at('a') }, 'a/public', linkTo('b'), 'b/public'],
  ['is beside the releases', linkTo('a'), 'media', linkTo('b'), 'media'],
  ['is beside the code of a release that is named without the symlink', linkTo('a'), 'current/public', {}, 'b/public'],
  ['is beside the code', {}, 'a/public', {}, 'b/public'],
  ['is in a working directory that changes', { cwd: at('a') }, 'a/media', { cwd: at('b') }, 'b/media'],
  ['is in a working directory that stays', { cwd: at('a') }, 'a/media', {}, 'a/media'],
])('finds the folder of a new version, and its sandbox, if the folder %s', (_, start, folder, program, wanted) => {
  const plan = planOf(start, folder, program);
  expect(plan?.folders).toEqual([{ prefix: '', folder: at(wanted) }]);
  expect(plan?.sandboxed).toContain(at(wanted));
});

test('withholds a folder that contains the source of a deployed version', () => {
  expect(planOf({}, 'media', { file: at('media/server.js') })?.withheld).toEqual([
    { path: at('media'), why: 'its folder contains the source of v1' },
  ]);
});

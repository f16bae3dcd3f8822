import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, test } from 'vitest';
// @ts-expect-error: a script without types
import { dependenciesOf, readLock } from '../../scripts/pages/write-licences.mjs';
import { repositoryRoot } from './tree.ts';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly limpet?: object;
  readonly workspaces?: readonly string[];
  readonly exports: { readonly [entry: string]: string | { readonly types: string; readonly default: string } };
  readonly dependencies?: { readonly [name: string]: string };
  readonly peerDependencies?: { readonly [name: string]: string };
}

const read = (folder: string): Manifest =>
  JSON.parse(readFileSync(join(repositoryRoot, folder, 'package.json'), 'utf8'));
const published = read('');
const workspace = read('packages/limpet');

describe('the manifest of the package', () => {
  test('exports the same files as the workspace', () => {
    const filesOf = ({ exports }: Manifest, folder: string): readonly (readonly [string, string])[] =>
      Object.entries(exports)
        .filter(([entry]) => !entry.endsWith('.json'))
        .map(([entry, to]) => [entry, resolve(folder, typeof to === 'string' ? to : to.default)]);
    expect(filesOf(published, '')).toEqual(filesOf(workspace, 'packages/limpet'));
    expect(Object.keys(published.exports)).toEqual(Object.keys(workspace.exports));
    expect([published.name, published.version, published.limpet]).toEqual([
      workspace.name,
      workspace.version,
      workspace.limpet,
    ]);
  });

  test('accepts every version of its peers, because npm refuses an install even for an optional one', () => {
    expect(new Set(Object.values(published.peerDependencies ?? {}))).toEqual(new Set(['*']));
  });

  test("has no dependency whose command could replace one in an app's node_modules/.bin", () => {
    const packages = readLock();
    const places: readonly string[] = dependenciesOf(packages).map(({ place }: { place: string }) => place);
    expect(places).toContain('node_modules/undici');
    expect(places.filter((place) => packages[place].bin !== undefined)).toEqual([]);
  });

  test('has the dependencies of the workspaces, in the same versions', () => {
    const needed = new Map<string, string>();
    const visit = ({ dependencies = {} }: Manifest): void => {
      for (const [name, range] of Object.entries(dependencies)) {
        if (name.startsWith('@limpet/')) visit(read(`packages/${name.slice('@limpet/'.length)}`));
        else expect([name, needed.get(name) ?? range]).toEqual([name, range]);
        if (!name.startsWith('@limpet/')) needed.set(name, range);
      }
    };
    visit(workspace);
    expect(published.dependencies).toEqual(Object.fromEntries(needed));
    expect(published.peerDependencies).toEqual(workspace.peerDependencies);
  });
});

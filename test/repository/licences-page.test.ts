import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
// @ts-expect-error: a script without types
import { bundledPackages } from '../../scripts/build/bundled-packages.mjs';
// @ts-expect-error: a script without types
import { dependenciesOf, licencesPage, readLock } from '../../scripts/pages/write-licences.mjs';

const permissive = ['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'BlueOak-1.0.0', 'ISC', 'MIT'];

describe('the licences of the dependencies', () => {
  test('are listed as `npm run docs` writes them', () => {
    const page = readFileSync(new URL('../../packages/limpet/LICENCES.md', import.meta.url), 'utf8');
    expect(page).toBe(licencesPage(readLock()));
  });

  test('ask only for attribution', () => {
    const found: readonly { readonly name: string; readonly licence: string }[] = [
      ...dependenciesOf(readLock()),
      ...dependenciesOf(readLock(), bundledPackages),
    ];
    expect(found.map(({ name }) => name)).toContain('undici');
    expect(found.filter(({ licence }) => !permissive.includes(licence))).toEqual([]);
  });
});

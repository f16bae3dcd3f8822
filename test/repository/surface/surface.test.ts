import { readdirSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { describeSurface, linesNotIn, readRecord } from './surface.ts';

const surface = describeSurface();
const recorded = readdirSync(new URL('recorded', import.meta.url)).map((file) => file.replace(/\.txt$/, ''));

describe.each([...new Set([...surface.keys(), ...recorded])])('the public surface: %s', (name) => {
  const present = surface.get(name) ?? [];

  test('has lost and changed nothing', () => {
    expect(linesNotIn(readRecord(name), present), 'users rely on these').toEqual([]);
  });

  test('has nothing that is not recorded', () => {
    expect(linesNotIn(present, readRecord(name)), 'npm run surface records these').toEqual([]);
  });
});

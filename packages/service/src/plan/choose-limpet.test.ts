import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { chooseLimpet } from './choose-limpet.ts';

const root = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-choose-')));
afterAll(() => rmSync(root, { recursive: true }));

const own = join(root, 'shop/node_modules/limpet/bin/limpet.js');
for (const folder of [dirname(own), join(root, 'shop/admin'), join(root, 'shop/pages'), join(root, 'blog')])
  mkdirSync(folder, { recursive: true });
for (const file of [own, join(root, 'shop/admin/package.json')]) writeFileSync(file, '');

const copy = '/usr/local/lib/limpet/site/limpet/bin/limpet.js';

test.each([
  ['shop', false, own, own],
  ['shop', true, '/var/lib/site/current/node_modules/limpet/bin/limpet.js', own],
  ['shop/admin', false, own, own],
  ['shop/admin', true, copy, copy],
  ['shop/pages', false, copy, copy],
  ['blog', false, copy, copy],
  ['blog', true, copy, copy],
])(
  'chooses the Limpet of the unit and of the hook for %s, with releases: %s',
  (folder, hasReleases, command, hookCommand) => {
    expect(chooseLimpet({ name: 'site', folder: join(root, folder), hasReleases }, undefined)).toEqual({
      command,
      hookCommand,
    });
  },
);

test('keeps the Limpet above a folder without a package.json, if the service runs that', () => {
  const place = { name: 'site', folder: join(root, 'shop/pages'), hasReleases: false };
  expect(chooseLimpet(place, { command: own }).command).toBe(own);
});

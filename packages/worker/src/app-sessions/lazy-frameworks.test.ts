import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { usesLazyFramework } from './lazy-frameworks.ts';

const nextApp = '{ "dependencies": { "next": "16" } }';

test.each([
  ['next start', 'node_modules/next/bin', { 'package.json': nextApp, 'node_modules/next/package.json': '{}' }, true],
  [
    'a build of Astro',
    'web/dist/server/entry.mjs',
    { 'web/package.json': '\uFEFF{ "devDependencies": { "astro": "5" } }' },
    true,
  ],
  ['a build of Nitro', 'site/server/index.mjs', { 'site/nitro.json': '{}', 'site/server/package.json': '{}' }, true],
  ['Express', 'app.js', { 'package.json': '{ "dependencies": { "express": "5" } }' }, false],
  ['a broken package.json', 'app.js', { 'package.json': '{ "dependencies": { "next"' }, false],
])('decides whether %s loads its pages lazily', (_, entry, files, isLazy) => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-lazy-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  expect(usesLazyFramework(entry, folder)).toBe(isLazy);
});

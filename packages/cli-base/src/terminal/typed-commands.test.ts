import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { withTypedCommands } from './typed-commands.ts';

const inClone = (path: string): string => fileURLToPath(new URL(`../../../../${path}`, import.meta.url));
const message = 'limpet 0.9.0 runs: `limpet stop` ends it, or `limpet undrain n1`';
const npm = { PATH: inClone('node_modules/.bin'), npm_package_json: inClone('package.json') };

test("advises the clone's npm scripts if one of them has started Limpet", () => {
  const environment = { ...npm, npm_lifecycle_script: 'exec node packages/limpet/bin/limpet.js start app.js' };
  expect(withTypedCommands(message, environment)).toBe(
    'limpet 0.9.0 runs: `npm run stop` ends it, or `npx limpet undrain n1`',
  );
});

test('advises npx if only npm has put limpet on the PATH', () => {
  expect(withTypedCommands(message, { ...npm, npm_lifecycle_script: 'limpet' })).toContain('`npx limpet stop`');
});

test('leaves the commands as they are if limpet is on the PATH', () => {
  const PATH = mkdtempSync(join(tmpdir(), 'limpet-path-'));
  onTestFinished(() => rmSync(PATH, { recursive: true }));
  writeFileSync(join(PATH, 'limpet'), '');
  expect(withTypedCommands(message, { PATH })).toBe(message);
});

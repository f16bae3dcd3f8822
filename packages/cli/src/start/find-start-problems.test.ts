import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { loadSettings } from '@limpet/config';
import { expect, test } from 'vitest';
import { findStartProblems } from './plan-start.ts';

test('names each file that a start would refuse, with the line or flag that set it', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-start-'));
  const at = (name: string) => join(folder, name);
  writeFileSync(at('limpet.config.yaml'), 'nodes: 2\nsecret-file: none\nenvFile: [good.env, bad.env]\n');
  writeFileSync(at('good.env'), 'A=1');
  writeFileSync(at('key.pem'), 'no key');
  const flags = new Map([
    ['--tls-cert', ['cert.pem']],
    ['--tls-key', ['key.pem']],
    ['--store', ['./client.mjs']],
  ]);
  const resolved = await loadSettings({ flags, environment: {}, folder, problems: [] });
  expect(await findStartProblems(resolved)).toEqual([
    `"secretFile" in ${at('limpet.config.yaml')}:2: the secret file ${at('none')} cannot be used: it does not exist`,
    `--tls-cert: the TLS file ${at('cert.pem')} cannot be used: it does not exist`,
    `"envFile" in ${at('limpet.config.yaml')}:3: the environment file ${at('bad.env')} cannot be read: it does not exist`,
    `--store: there is no module ${at('client.mjs')}`,
  ]);
  rmSync(folder, { recursive: true });
});

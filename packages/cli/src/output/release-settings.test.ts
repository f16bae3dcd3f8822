import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { describeReleaseConfig, formatUnapplied } from './release-settings.ts';

const nodes = { option: 'nodes', running: '1', given: '2', takes: 'scale' } as const;
const cookie = { option: 'cookie', running: 'a', given: 'b', takes: 'stop' } as const;
const port = { option: 'port', running: '3000', given: '3001', takes: 'stop' } as const;

test.each([
  [[nodes], 'limpet reload --service shop'],
  [[nodes, cookie], 'systemctl restart shop'],
  [[nodes, cookie, port], 'limpet service install --service shop'],
])('names the one command that applies all of %j', (differences, command) => {
  const lines = formatUnapplied({ file: '/a/limpet.config.yaml', differences }, { name: 'shop' });
  expect(lines).toHaveLength(differences.length + 2);
  expect(lines[1]).toBe('  --nodes: was 1, now 2');
  expect(lines.at(-1)).toBe(`To apply them, run on the server, as root: ${command}`);
});

test("says whether the configuration file in the app's folder is the one that a release reads", () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-config-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [own, pushed, shared] = [join(folder, 'limpet.config.yaml'), join(folder, 'pushed'), join(folder, 'shared')];
  for (const file of [own, pushed]) writeFileSync(file, '');
  symlinkSync(own, shared);
  expect(describeReleaseConfig(pushed, { folder })).toContain(`${pushed}. ${own} is not read`);
  expect(describeReleaseConfig(shared, { folder })).toBe(`${shared}, a symlink to ${own}`);
  expect(describeReleaseConfig(pushed, undefined)).toBe(pushed);
});

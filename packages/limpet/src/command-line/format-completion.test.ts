import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { commands } from '../cli.ts';
import { formatCompletion } from './format-completion.ts';

const folder = mkdtempSync(join(tmpdir(), 'limpet-completion-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** What a real bash offers for the last word of the line. */
function complete(...line: readonly string[]): readonly string[] {
  const script = [
    ...formatCompletion(commands),
    'COMP_WORDS=("$@")',
    'COMP_CWORD=$(($# - 1))',
    '_limpet',
    'printf "%s\\n" "$' + '{COMPREPLY[@]}"',
  ].join('\n');
  const { stdout, stderr } = spawnSync('bash', ['-c', script, 'bash', 'limpet', ...line], {
    cwd: folder,
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  return stdout.split('\n').filter(Boolean);
}

test('completion: a command, an option, a value: what begins like it', () => {
  expect(complete('st')).toEqual(['start', 'status', 'stop']);
  expect(complete('start', '--admin-p')).toEqual(['--admin-port', '--admin-plain']);
  expect(complete('kill', '--s')).toEqual(['--signal']);
  expect(complete('start', '--store', '')).toEqual(['buddy', 'memory', 'sealed', 'redis://', 'memcached://']);
  expect(complete('help', 'dra')).toEqual(['drain']);
  expect(complete('start', 'app')).toEqual([]);
});

test('completion: a node: those of the cluster in this folder', () => {
  expect(complete('kill', 'n')).toEqual([]);
  mkdirSync(join(folder, '.limpet/logs'), { recursive: true });
  for (const name of ['b1', 'n1', 'n2', 'supervisor']) writeFileSync(join(folder, `.limpet/logs/${name}.log`), '');
  expect(complete('drain', 'n')).toEqual(['n1', 'n2']);
  expect(complete('curl', '')).toEqual(['n1', 'n2']);
});

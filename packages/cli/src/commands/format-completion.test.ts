import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { commands } from '../cli.ts';
import { formatCompletion } from './completion.ts';

const folder = mkdtempSync(join(tmpdir(), 'limpet-completion-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** What a real bash offers for the last word of the line. */
function completeLine(...line: readonly string[]): readonly string[] {
  const script = [
    '_other() { COMPREPLY=(other); }; complete -F _other npx',
    ...formatCompletion(commands, 'bash'),
    'COMP_WORDS=("$@")',
    'COMP_CWORD=$(($# - 1))',
    '_limpet',
    'printf "%s\\n" "$' + '{COMPREPLY[@]}"',
  ].join('\n');
  const { stdout, stderr } = spawnSync('bash', ['-c', script, 'bash', ...line], {
    cwd: folder,
    encoding: 'utf8',
  });
  expect(stderr).toBe('');
  return stdout.split('\n').filter(Boolean);
}

const complete = (...line: readonly string[]) => completeLine('limpet', ...line);

test('completes commands, options and values by their beginning', () => {
  expect(complete('st')).toEqual(['start', 'stop', 'status']);
  expect(complete('start', '--admin-p')).toEqual(['--admin-port', '--admin-plain']);
  expect(complete('kill', '--si')).toEqual(['--signal']);
  expect(complete('start', '--store', '')).toEqual(['buddy', 'memory', 'sealed', 'redis://', 'memcached://']);
  expect(complete('help', 'dra')).toEqual(['drain']);
  expect(complete('start', 'app')).toEqual([]);
});

test('completes limpet after npx, and keeps the completion of other commands', () => {
  expect(completeLine('npx', '--yes', 'limpet', 'dra')).toEqual(['drain']);
  expect(completeLine('npx', 'vitest', 'dra')).toEqual(['other']);
});

test('completes only running nodes, and drained ones for undrain', () => {
  expect(complete('kill', 'n')).toEqual([]);
  mkdirSync(join(folder, '.limpet'));
  const pids = { b1: process.pid, n1: process.pid, n2: spawnSync('true').pid, n12: process.pid };
  const processes = Object.entries(pids).map(([name, pid]) => ({ name, incarnation: 1, pid }));
  writeFileSync(join(folder, '.limpet/processes.json'), `${JSON.stringify({ processes })}\n`);
  writeFileSync(join(folder, '.limpet/wishes.json'), `${JSON.stringify({ drained: ['n3', 'n4'] })}\n`);
  expect(complete('drain', 'n')).toEqual(['n1', 'n12']);
  expect(complete('curl', '')).toEqual(['n1', 'n12']);
  expect(complete('undrain', '')).toEqual(['n3', 'n4']);
  expect(complete('kill', '--run-dir', 'elsewhere', '')).toEqual([]);
  expect(complete('kill', '--signal', '')).toEqual([]);
});

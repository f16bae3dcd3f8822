// Runs the tests that its arguments select, with counters in every process, and then reports. After Ctrl-C it reports what has run.
// With `--add` it keeps the counts of earlier runs, which must be of the same build.
import { spawnSync } from 'node:child_process';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { reportCoverage } from './report-coverage.mjs';

const everyday = ['unit', 'isolated', 'mocked', 'cluster', 'http', 'more', 'long'].map((name) => `--project=${name}`);
const given = process.argv.slice(2).filter((word) => word !== '--add');
const selection = given.length > 0 ? given : everyday;
const recorder = join(import.meta.dirname, 'record-coverage.cjs');

if (!process.argv.includes('--add')) rmSync('coverage', { recursive: true, force: true });
mkdirSync('coverage/counts', { recursive: true });
process.once('SIGINT', () => {});
const { status } = spawnSync(process.execPath, ['node_modules/vitest/vitest.mjs', 'run', ...selection], {
  stdio: 'inherit',
  env: { ...process.env, NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --require ${JSON.stringify(recorder)}` },
});
await reportCoverage('coverage');
console.log('coverage/index.html shows each line.');
process.exitCode = status ?? 1;

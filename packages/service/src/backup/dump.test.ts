import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isAlive, startTimeOf } from '@limpet/system';
import { expect, onTestFinished, test } from 'vitest';
import { runDump } from './dump.ts';

test('ends a command that hangs, with its children, and keeps nothing of its dump', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [dumps, pidFile] = [join(folder, 'dumps'), join(folder, 'pid')];
  mkdirSync(dumps);
  // The shell takes the place of `limpet run`, which gets `--` and the line.
  const request = { run: ['/bin/sh', '-c', 'eval "$1"'], env: { PATH: process.env.PATH }, limitMs: 2_000 };
  const line = `echo half >"$DUMP_DIR/dump"; sleep 1000 & echo $! >${pidFile}; wait`;
  const dump = runDump({ ...request, line }, dumps, () => {}, new AbortController().signal);
  await expect.poll(() => readFileSync(pidFile, 'utf8')).toMatch(/\d\n/);
  const pid = Number(readFileSync(pidFile, 'utf8'));
  const startTime = startTimeOf(pid);
  expect(await dump).toBe('--before-backup was stopped after 2 s');
  expect([readdirSync(dumps), isAlive(pid, startTime)]).toEqual([[], false]);
});

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openRunDirectory } from '../run-directory/run-directory.ts';
import { setAsideLogFolder } from './log-folder.ts';

function prepare() {
  const root = mkdtempSync(join(tmpdir(), 'limpet-aside-'));
  const log = mkdtempSync('/dev/shm/limpet-aside-');
  onTestFinished(() => {
    for (const path of [root, log, `${log}.damaged`]) rmSync(path, { recursive: true, force: true });
  });
  writeFileSync(join(log, 'part'), 'sessions');
  return { run: openRunDirectory(join(root, 'run')), log };
}

// Only Linux has shared memory as a folder.
describe.skipIf(!existsSync('/dev/shm'))('a damaged session log in shared memory', () => {
  test('moves to the run directory', () => {
    const { run, log } = prepare();
    const kept = join(run.saved, `${basename(log)}.damaged`);
    expect(setAsideLogFolder(log, run)).toBe(`the session log is kept in ${kept}`);
    expect(readFileSync(join(kept, 'part'), 'utf8')).toBe('sessions');
    expect([log, `${log}.damaged`].filter((path) => existsSync(path))).toEqual([]);
  });

  test('stays there if the run directory cannot take it', () => {
    const { run, log } = prepare();
    rmSync(run.saved, { recursive: true, force: true });
    writeFileSync(run.saved, '');
    expect(setAsideLogFolder(log, run)).toBe(`the session log is kept in ${log}.damaged`);
    expect(readFileSync(join(`${log}.damaged`, 'part'), 'utf8')).toBe('sessions');
  });
});

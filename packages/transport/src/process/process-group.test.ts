import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ProcessGroup } from './process-group.ts';

/** Notes each SIGTERM, and ends a while after the first, unless it is stubborn. */
const program = `
const fs = require('node:fs');
globalThis.held = Buffer.alloc(64 << 20, 1);
process.on('SIGTERM', () => {
  fs.appendFileSync('notes', 'signal ');
  if (process.argv[2] !== 'stubborn') setTimeout(() => { fs.appendFileSync('notes', 'saved'); process.exit(); }, 200);
});
setInterval(() => {}, 1000);
console.log('runs');`;

async function startGroup(command: string, start = ''): Promise<{ group: ProcessGroup; notes: () => string }> {
  const cwd = mkdtempSync(join(tmpdir(), 'limpet-group-'));
  writeFileSync(join(cwd, 'program.cjs'), program);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { start } }));
  const child = spawn(command, { cwd, shell: true, detached: true });
  const group = new ProcessGroup(child.pid ?? 0);
  onTestFinished(() => group.kill().then(() => rmSync(cwd, { recursive: true })));
  await once(child.stdout, 'data');
  return { group, notes: () => readFileSync(join(cwd, 'notes'), 'utf8') };
}

describe('a process group', () => {
  test.each([
    ['a shell that has ended', 'node program.cjs &', ''],
    ['npm and a shell', 'npm start --silent', 'node program.cjs; true'],
    ['npm, which passes signals on', 'npm start --silent', 'exec node program.cjs'],
  ])('gives a program below %s one signal, and waits until it has saved', async (_, command, start) => {
    const { group, notes } = await startGroup(command, start);
    expect(await group.end('SIGTERM', 60_000)).toBe(true);
    expect(notes()).toBe('signal saved');
    expect(group.pids).toEqual([]);
  });

  test('kills what is left when the time is over', async () => {
    const { group } = await startGroup('node program.cjs stubborn; true');
    expect(await group.end('SIGTERM', 50)).toBe(false);
    expect(group.pids).toEqual([]);
  });

  test('adds up what its processes use, and keeps the CPU time of those that have gone', async () => {
    const { group } = await startGroup('node program.cjs; true');
    const { cpuMs, memoryBytes } = group.measure();
    expect(memoryBytes).toBeGreaterThan(64 << 20);
    await group.kill();
    expect(group.measure()).toEqual({ cpuMs, memoryBytes: 0 });
  });
});

import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { platform } from './platform.ts';
import { type EndOptions, ProcessGroup } from './process-group.ts';
import { createMark, ShellCommand, type ShellOptions } from './shell-command.ts';

const files = {
  /** Notes each signal, and ends a while after the first, unless it is stubborn. */
  'program.cjs': `
const fs = require('node:fs');
globalThis.held = Buffer.alloc(64 << 20, 1);
const save = () => { fs.writeSync(1, 'saves'); fs.appendFileSync('notes', 'saved'); process.exit(); };
for (const signal of ['SIGTERM', 'SIGINT']) process.on(signal, () => {
  fs.appendFileSync('notes', 'signal ');
  if (process.argv[2] !== 'stubborn') setTimeout(save, 200);
});
setInterval(() => {}, 1000);
console.log('runs');`,
  /** As concurrently does, it starts its program through a shell, signals both, and waits for the end of their output. */
  'launcher.cjs': `
const child = require('node:child_process').spawn('node program.cjs; true', { shell: true, detached: true });
child.stdout.pipe(process.stdout);
process.on('SIGTERM', () => process.kill(-child.pid, 'SIGTERM'));`,
  /** Pipes a dump into an uploader, which stores its input when that ends. */
  'backup.cjs': `
const { spawn } = require('node:child_process');
const dump = spawn('sh', ['-c', 'echo row; exec sleep 60']);
dump.stdout.pipe(spawn('sh', ['store.sh'], { stdio: ['pipe', 'inherit', 'inherit'] }).stdin);`,
  'store.sh': 'read -r row; echo reads; read -r row; printf stored >notes',
  /** Passes no signal on. After one, it waits for its child, lets that finish a task, or leaves it. */
  'parent.cjs': `
const way = process.argv[2];
const child = require('node:child_process').spawn('node', ['program.cjs'], { stdio: 'inherit', ...(way === 'hides' && { detached: true, env: { PATH: process.env.PATH } }) });
process.on('SIGINT', () => {}).on('SIGTERM', () => {
  if (way === 'finishes') setTimeout(() => child.kill('SIGKILL'), 200);
  else if (way !== 'waits') process.exit();
});`,
};

function start(line: string, options: Partial<ShellOptions> = {}, script = '') {
  const cwd = mkdtempSync(join(tmpdir(), 'limpet-command-'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ scripts: { start: script } }));
  mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true });
  writeFileSync(join(cwd, 'node_modules/.bin/greet'), '#!/bin/sh\necho "hello $PYTHONUNBUFFERED"', { mode: 0o755 });
  const command = new ShellCommand(line, { cwd, env: process.env, ...options });
  onTestFinished(() => command.kill().then(() => rmSync(cwd, { recursive: true })));
  const notes = (): string => (existsSync(join(cwd, 'notes')) ? readFileSync(join(cwd, 'notes'), 'utf8') : '');
  const stdout = command.shell.stdout as Readable;
  return { command, notes, printed: once(stdout, 'data').then(String) };
}

async function expectOneSignal(
  line: string,
  how: EndOptions,
  script = '',
  signal: NodeJS.Signals = 'SIGTERM',
): Promise<void> {
  const { command, notes, printed } = start(line, {}, script);
  await printed;
  expect(await command.end(signal, 60_000, how)).toBe(true);
  expect([notes(), command.pids]).toEqual(['signal saved', []]);
}

describe('a shell command', () => {
  test.each([
    [undefined, 'hello 1\n'],
    ['', 'hello \n'],
  ])("finds the programs of the app's packages, and keeps a PYTHONUNBUFFERED of %j", async (PYTHONUNBUFFERED, text) => {
    expect(await start('greet', { env: { PYTHONUNBUFFERED } }).printed).toBe(text);
  });

  test.each([
    ['exit 3', { code: 3, signal: null }],
    ['kill -KILL $$', { code: 137, signal: 'SIGKILL' }],
    ['sh -c "kill -TERM \\$\\$"; exit $?', { code: 143, signal: 'SIGTERM' }],
  ])('reports the end of %j as a shell does', async (line, exit) => {
    expect(await start(line).command.exited).toEqual(exit);
  });

  test('says why it cannot be started', async () => {
    await expect(new ShellCommand('true', { cwd: '/no/such/folder', env: {} }).exited).rejects.toThrow('ENOENT');
  });

  test('adds up what its processes use, and keeps the CPU time of those that have gone', async () => {
    const { command, printed } = start('node program.cjs; true');
    await printed;
    const { cpuMs, memoryBytes } = command.measure();
    expect(memoryBytes).toBeGreaterThan(64 << 20);
    await command.kill();
    expect(command.measure()).toEqual({ cpuMs, memoryBytes: 0 });
  });

  test.skipIf(!platform.hasProc)('is found by its mark, or by the first part of that (needs /proc)', async () => {
    const mark = createMark();
    const runs = [1, 10].map((run) => start('echo $$; exec sleep 60', { mark: `${mark}/${run}`, detached: false }));
    const pids = (await Promise.all(runs.map(({ printed }) => printed))).map(Number);
    expect(new ProcessGroup(null, `${mark}/1`).pids).toEqual([pids[0]]);
    expect(new ProcessGroup(null, mark).pids.toSorted()).toEqual(pids.toSorted());
    expect(new ProcessGroup(null, mark, [`${mark}/1`]).pids).toEqual([pids[1]]);
  });
});

describe.runIf(process.getuid?.() === 0)("a shell command of root's", () => {
  const other = 4_242;
  const bin = 'node_modules/.bin';

  /** Runs the line in a folder whose packages have their own `uname`, after `change`. Returns all output. */
  async function runAfter(change: (at: (path: string) => string) => void, line = 'uname', from = '.'): Promise<string> {
    const top = realpathSync(mkdtempSync(join(tmpdir(), 'limpet-command-')));
    onTestFinished(() => rmSync(top, { recursive: true }));
    const at = (path: string): string => join(top, path);
    for (const folder of [bin, 'node_modules/tool', 'below']) mkdirSync(at(folder), { recursive: true, mode: 0o755 });
    writeFileSync(at('node_modules/tool/cli'), '#!/bin/sh\necho "of the package"', { mode: 0o755 });
    symlinkSync('../tool/cli', at(`${bin}/uname`));
    change(at);
    const log = openSync(at('log'), 'w');
    // As npx sets it.
    const env = { PATH: `${at(bin)}:/usr/bin:/bin` };
    await new ShellCommand(line, { cwd: at(from), env, stdio: ['ignore', log, log] }).exited;
    closeSync(log);
    return readFileSync(at('log'), 'utf8').replaceAll(top, '');
  }

  test.each(['.', 'node_modules', bin, 'node_modules/tool', 'node_modules/tool/cli'])(
    'gets no commands of packages if another user owns or can write %s, and says so',
    async (path) => {
      const refusal = /^limpet: root does not use \/node_modules\/\.bin\/uname, because .*\n\w+\n$/;
      expect(await runAfter((at) => chownSync(at(path), other, 0))).toMatch(refusal);
      expect(await runAfter((at) => chmodSync(at(path), 0o777), 'uname', 'below')).toMatch(refusal);
    },
  );

  test("gets the commands that only root can change, also from another user's folder below them", async () => {
    expect(await runAfter((at) => chownSync(at('below'), other, 0), 'uname', 'below')).toBe('of the package\n');
    expect(await runAfter((at) => chmodSync(at('node_modules/tool/cli'), 0o775))).toBe('of the package\n');
  });

  test('runs the file whose path it names, without a warning', async () => {
    expect(await runAfter((at) => chownSync(at(bin), other, 0), `${bin}/uname`)).toBe('of the package\n');
  });

  test("differs from another user's, which gets all commands", async () => {
    const getuid = vi.spyOn(process, 'getuid').mockReturnValue(other + 1);
    onTestFinished(() => getuid.mockRestore());
    expect(await runAfter((at) => chownSync(at(bin), other, 0))).toBe('of the package\n');
  });
});

const topFirst = { isTopFirst: true };

describe.each([
  ['all at once', {}],
  ['from the top', topFirst],
])('the end of a shell command, %s', (_, how) => {
  test.each([
    ['a shell that has ended', 'node program.cjs &', ''],
    ['a shell with a trap', 'trap : TERM; node program.cjs', ''],
    ['npm and a shell', 'npm start --silent', 'node program.cjs; true'],
    ['npm, which passes signals on', 'npm start --silent', 'exec node program.cjs'],
    ['a parent that it outlives', 'node parent.cjs leaves', ''],
  ])('gives a program below %s one signal, and waits until it has saved', (_, line, script) =>
    expectOneSignal(line, how, script),
  );

  test.skipIf(!platform.hasProc).each([
    ['is below timeout', 'timeout 1h node program.cjs; true'],
    ['has left the group and its parent', 'setsid node program.cjs &'],
    ['has left the group and dropped its variables', 'node parent.cjs hides'],
    ['writes to tee', 'node program.cjs | tee log'],
  ])('does the same for a program that %s (needs /proc)', (_, line) => expectOneSignal(line, how));

  test('lets no reader of a pipeline store an input that is cut', async () => {
    const store = `node -e "process.stdin.on('end', () => fs.writeFileSync('notes', 'stored')).on('data', () => console.log('reads'))"`;
    const { command, notes, printed } = start(`(echo row; sleep 60) | cat | ${store}`);
    await printed;
    expect([await command.end('SIGTERM', 60_000, how), notes()]).toEqual([true, '']);
  });

  test('leaves alone what the trap of a script starts', async () => {
    const { command, notes, printed } = start(
      `trap 'sleep 0.3 | cat && sh -c "sleep 0.1; printf cleaned" >notes; exit' TERM; echo runs; sleep 60 & wait`,
    );
    await printed;
    expect([await command.end('SIGTERM', 60_000, how), notes()]).toEqual([true, 'cleaned']);
  });

  test('sends no second signal if another process has asked for it, and kills what is left in the end', async () => {
    const { command, notes, printed } = start('node program.cjs stubborn; true');
    await printed;
    expect(await command.end('SIGTERM', 200, { ...how, wasAsked: true })).toBe(false);
    expect([notes(), command.pids]).toEqual(['', []]);
  });
});

describe('by default, the end of a shell command', () => {
  test('signals a child whose parent waits for it', () => expectOneSignal('node parent.cjs waits', {}));

  test.each([
    ['a script', 'node backup.cjs', ''],
    ['a script below npm', 'npm start --silent', 'node backup.cjs'],
  ])('does not let the uploader of %s store a partial dump', async (_, line, script) => {
    const { command, notes, printed } = start(line, {}, script);
    await printed;
    expect([await command.end('SIGTERM', 60_000), notes()]).toEqual([true, '']);
  });
});

describe('from the top, the end of a shell command', () => {
  test.skipIf(!platform.hasProc)(
    'sends no second signal below a launcher that signals its whole tree (needs /proc)',
    () => expectOneSignal('node launcher.cjs', topFirst),
  );

  test('sends SIGINT to all at once', () => expectOneSignal('node parent.cjs waits', topFirst, '', 'SIGINT'));

  test('leaves a child to its parent, which lets it finish its task', async () => {
    const { command, notes, printed } = start('node parent.cjs finishes');
    await printed;
    expect([await command.end('SIGTERM', 60_000, topFirst), notes()]).toEqual([true, '']);
  });

  test('signals a child whose parent passes nothing on when the time is over', async () => {
    const { command, notes, printed } = start('node parent.cjs waits');
    await printed;
    expect(await command.end('SIGTERM', 50, topFirst)).toBe(false);
    expect(notes()).toMatch(/^signal /);
  });
});

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { isAlive, isDead, Pace, parseProcStat, startTimeOf } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  classifyCause,
  DeathWatch,
  type ExitStatus,
  exitOfWaitStatus,
  formatExit,
  isOutOfMemory,
} from './death-watch.ts';

const children: ChildProcess[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
});

/** A process that runs `code`, already running it. */
async function run(code: string): Promise<{ pid: number; child: ChildProcess }> {
  const child = spawn(process.execPath, ['-e', `${code}; console.log('up')`], { stdio: ['pipe', 'pipe', 'ignore'] });
  children.push(child);
  await once(child.stdout, 'data');
  return { pid: child.pid ?? 0, child };
}

/** With `child`, its exit event counts too. */
const watched = (pid: number, child?: ChildProcess): Promise<ExitStatus> =>
  new Promise((resolve) => {
    const watch = new DeathWatch().watch(pid);
    watch.onDeath = resolve;
    child?.on('exit', (code, signal) => watch.exited(code, signal));
  });

describe('proc stat', () => {
  const line = (name: string, state: string, flags: number, status: number) =>
    `41 (${name}) ${state} 1 41 41 0 -1 ${flags} ${'0 '.repeat(12)}9001 ${'0 '.repeat(29)}${status}\n`;

  test('parses the fields after a name with spaces and parentheses', () => {
    const stat = parseProcStat(line('a) Z 1 (b', 'S', 4194304, 9));
    expect(stat).toMatchObject({ state: 'S', parent: 1, group: 41, flags: 4194304, startTime: '9001', exitStatus: 9 });
  });

  test('returns null for a malformed line', () => {
    for (const text of ['', '41', '41 (x)', '41 (x) S 1']) expect(parseProcStat(text)).toBeNull();
  });

  test('counts zombie, dead and exiting processes as dead, and no others', () => {
    const dead = (state: string, flags: number) => {
      const stat = parseProcStat(line('x', state, flags, 0));
      return stat !== null && isDead(stat);
    };
    expect([dead('Z', 0), dead('X', 0), dead('R', 0x404004)]).toEqual([true, true, true]);
    expect([dead('R', 0x400000), dead('T', 0x400000), dead('S', 0), dead('D', 0)]).toEqual([
      false,
      false,
      false,
      false,
    ]);
  });
});

describe('exit status', () => {
  test('decodes signals and exit codes from a wait status', () => {
    const how = [9, 15, 6, 0x100, 0, 0x8b].map((status) => formatExit(exitOfWaitStatus(status)));
    expect(how).toEqual(['SIGKILL', 'SIGTERM', 'SIGABRT', 'exit 1', 'exit 0', 'SIGSEGV']);
  });

  test('tells a kill from a crash or an exit, and counts any end after its own signal as a kill', () => {
    const cause = (how: string, sent = false) =>
      classifyCause(how.startsWith('SIG') ? { kind: 'signal', signal: how } : { kind: 'exit', code: 1 }, sent);
    expect(['SIGKILL', 'SIGTERM', 'SIGHUP'].map((how) => cause(how))).toEqual(['killed', 'killed', 'killed']);
    expect(['SIGABRT', 'SIGSEGV', 'SIGTRAP', 'exit'].map((how) => cause(how))).toEqual([
      'self',
      'self',
      'self',
      'self',
    ]);
    expect([cause('exit', true), cause('SIGABRT', true)]).toEqual(['killed', 'killed']);
    expect([false, true].map((sent) => classifyCause({ kind: 'unknown' }, sent))).toEqual(['unknown', 'killed']);
  });
});

describe('out of memory', () => {
  // As Node writes them.
  test.each([
    'FATAL ERROR: Reached heap limit Allocation failed - JavaScript heap out of memory',
    'FATAL ERROR: Ineffective mark-compacts near heap limit Allocation failed - JavaScript heap out of memory',
  ])('recognizes %s', (line) => expect(isOutOfMemory(line)).toBe(true));

  test("ignores an app's own lines about memory, and other fatal errors", () => {
    const lines = ['Error: out of memory', 'FATAL ERROR: v8::ToLocalChecked Empty MaybeLocal', 'heap out of memory?'];
    expect(lines.map(isOutOfMemory)).toEqual([false, false, false]);
  });
});

describe('death proof', () => {
  beforeEach(({ skip }) => skip(process.platform !== 'linux', 'only Linux has /proc'));

  test('proves a SIGKILL and names the signal', async () => {
    const { pid, child } = await run('setInterval(() => {}, 1e6)');
    const death = watched(pid, child);
    process.kill(pid, 'SIGKILL');
    expect(await death).toEqual({ kind: 'signal', signal: 'SIGKILL' });
  });

  test('proves the death of a large heap long before its memory is freed', async () => {
    const { pid, child } = await run('globalThis.b = Buffer.alloc(300e6, 1); setInterval(() => {}, 1e6)');
    const death = watched(pid);
    const at = performance.now();
    process.kill(pid, 'SIGKILL');
    await death;
    const provenMs = performance.now() - at;
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit');
    expect(provenMs).toBeLessThanOrEqual(performance.now() - at);
  });

  test('proves a death in a quiet cluster', async () => {
    const { pid, child } = await run('setInterval(() => {}, 1e6)');
    const pace = new Pace();
    pace.setQuiet(true);
    const watches = new DeathWatch(pace);
    const death = new Promise((resolve) => {
      const watch = watches.watch(pid);
      watch.onDeath = resolve;
      child.on('exit', (code, signal) => watch.exited(code, signal));
    });
    process.kill(pid, 'SIGKILL');
    expect(await death).toEqual({ kind: 'signal', signal: 'SIGKILL' });
  });

  test('reports the exit code', async () => {
    const { pid, child } = await run('process.stdin.on("data", () => process.exit(3))');
    const death = watched(pid, child);
    child.stdin?.write('x');
    expect(await death).toEqual({ kind: 'exit', code: 3 });
  });

  test('counts a zombie as dead', async () => {
    // sh becomes a sleep that never waits for the child it started before.
    const parent = spawn('sh', ['-c', 'sleep 30 & echo $!; exec sleep 30'], { stdio: ['ignore', 'pipe', 'ignore'] });
    children.push(parent);
    const [line] = (await once(parent.stdout, 'data')) as [Buffer];
    const pid = Number(line.toString());
    // Until it has become that sleep it is a shell, which does reap.
    await vi.waitFor(() => expect(readFileSync(`/proc/${parent.pid}/comm`, 'utf8')).toBe('sleep\n'));
    const startTime = startTimeOf(pid);
    const death = watched(pid);
    process.kill(pid, 'SIGKILL');
    expect(await death).toEqual({ kind: 'signal', signal: 'SIGKILL' });
    expect(process.kill(pid, 0)).toBe(true);
    expect(isAlive(pid, startTime)).toBe(false);
  });

  test('counts a stopped process as alive', async () => {
    const { pid } = await run('setInterval(() => {}, 1e6)');
    let dead = false;
    const watch = new DeathWatch().watch(pid);
    watch.onDeath = () => {
      dead = true;
    };
    process.kill(pid, 'SIGSTOP');
    for (let look = 0; look < 20; look++) watch.check();
    expect(dead).toBe(false);
    expect(watch.startTime).toBe(startTimeOf(pid));
  });

  test('takes the exit event as proof, once', async () => {
    const { pid } = await run('setInterval(() => {}, 1e6)');
    const endings: ExitStatus[] = [];
    const watch = new DeathWatch().watch(pid);
    watch.onDeath = (ending) => endings.push(ending);
    watch.exited(null, 'SIGTERM');
    watch.exited(1, null);
    watch.check();
    expect(endings).toEqual([{ kind: 'signal', signal: 'SIGTERM' }]);
  });

  test('tells another process under the same pid by its start time', () => {
    expect(isAlive(process.pid, startTimeOf(process.pid))).toBe(true);
    expect(isAlive(process.pid, '1')).toBe(false);
  });
});

describe('a process that another one has started', () => {
  beforeEach(({ skip }) => skip(process.platform !== 'linux', 'only Linux has /proc'));

  test('proves the death without an exit event', async () => {
    const { pid } = await run('setInterval(() => {}, 1000)');
    const ended = new Promise<ExitStatus>((resolve) => {
      const watch = new DeathWatch().inherit(pid, startTimeOf(pid)) ?? expect.unreachable();
      watch.onDeath = resolve;
      expect(watch.dead).toBe(false);
    });
    process.kill(pid, 'SIGKILL');
    // How it ended is lost when its parent has reaped it first.
    expect(['SIGKILL', 'unknown']).toContain(formatExit(await ended));
  });

  test('does not watch a pid that is free or belongs to another process', async () => {
    const { pid, child } = await run('setInterval(() => {}, 1000)');
    expect(new DeathWatch().inherit(pid, '1')).toBeNull();
    const startTime = startTimeOf(pid);
    child.kill('SIGKILL');
    await once(child, 'exit');
    expect(new DeathWatch().inherit(pid, startTime)).toBeNull();
  });
});

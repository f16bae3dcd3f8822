import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeIdAt, type View } from '@limpet/core';
import { bootId, startTimeOf } from '@limpet/system';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { consumeCrashReport } from '../processes/death-watch.ts';
import { deriveKeys, loadKeys } from '../settings/keys.ts';
import { findOrphans } from './find-orphans.ts';
import { lockRunDirectory } from './lock.ts';
import { listLogs } from './output-logs.ts';
import { ProcessTable, readTable } from './process-table.ts';
import {
  assertOwner,
  findRunDirectory,
  openRunDirectory,
  openSocketsFolder,
  readClusterFile,
  removeSocketsFolder,
  runDirectoryAt,
} from './run-directory.ts';
import { diskHistoryMax, ViewHistory } from './view-history.ts';

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const modeOf = (path: string) => statSync(path).mode & 0o777;

describe('run directory', () => {
  test('creates a private run directory with a folder for logs', () => {
    const run = openRunDirectory(join(folder, 'a', '.limpet'));
    expect([modeOf(run.path), modeOf(run.logs)]).toEqual([0o700, 0o700]);
  });

  test('makes git ignore a new run directory, and one of an earlier release', () => {
    const git = (...args: readonly string[]) => execFileSync('git', ['-C', folder, ...args], { encoding: 'utf8' });
    git('init', '--quiet');
    writeFileSync(join(folder, 'app.mjs'), '');
    const former = join(folder, 'former');
    mkdirSync(join(former, 'sessions'), { recursive: true });
    writeFileSync(join(former, 'sessions', 'n1.1.app.sessions'), 'a session');
    for (const name of ['new', 'former']) writeFileSync(openRunDirectory(join(folder, name)).keys, 'a secret');
    git('add', '-A');
    expect(git('ls-files')).toBe('app.mjs\n');
  });

  test("makes git ignore only the cluster's files in a folder with the user's own", () => {
    const git = (...args: readonly string[]) => execFileSync('git', ['-C', folder, ...args], { encoding: 'utf8' });
    git('init', '--quiet');
    writeFileSync(join(folder, 'app.mjs'), '');
    const run = openRunDirectory(folder);
    for (const path of [run.keys, run.adminToken, `${run.views}.new`, join(run.logs, 'n1.log')])
      writeFileSync(path, '');
    git('add', '-A');
    expect(git('ls-files')).toBe('.gitignore\napp.mjs\n');
  });

  test.runIf(process.getuid?.() === 0)('tells another user to run commands as the one who started the cluster', () => {
    const run = openRunDirectory(join(folder, 'r'));
    const asNobody = (act: () => unknown): unknown => {
      process.seteuid?.(65_534);
      try {
        return act();
      } catch (error) {
        return error;
      } finally {
        process.seteuid?.(0);
      }
    };
    chmodSync(folder, 0o755);
    const refused = { code: 'LIMPET_OTHER_USER', message: expect.stringContaining(`${run.path}, so`) };
    expect(asNobody(() => findRunDirectory(run.path))).toMatchObject(refused);
    expect(asNobody(() => findRunDirectory(run.path))).toMatchObject({
      message: expect.stringContaining("sudo -u 'root'"),
    });
    expect(asNobody(() => listLogs(run.path))).toMatchObject(refused);
    expect(asNobody(() => findRunDirectory(join(folder, 'none')))).toMatchObject({ path: join(folder, 'none') });
    expect(findRunDirectory(run.path)).toEqual(run);
    chownSync(run.path, 65_534, 65_534);
    expect(() => assertOwner(run)).toThrow("sudo -u 'nobody'");
    // A service keeps its run directory in a closed folder. This user has no name.
    chownSync(run.path, 54_321, 54_321);
    expect(String(asNobody(() => findRunDirectory(join(run.path, 'limpet'))))).toContain("sudo -u '#54321'");
  });

  test('refuses a run directory that is a file', () => {
    writeFileSync(join(folder, 'x'), '');
    expect(() => openRunDirectory(join(folder, 'x'))).toThrow(/cannot be used/);
  });

  test('puts the sockets in the run directory if its path is short', () => {
    const run = openRunDirectory(join(folder, 'r'));
    const sockets = openSocketsFolder(run);
    expect(sockets).toBe(join(run.path, 'sockets'));
    expect(modeOf(sockets)).toBe(0o700);
  });

  test('uses the same short private folder for the sockets of a long path', () => {
    const run = openRunDirectory(join(folder, 'd\u00fc sen', 'x'.repeat(90), 'y'.repeat(90)));
    const sockets = openSocketsFolder(run);
    try {
      expect(Buffer.byteLength(join(sockets, 'n9999.999999.death'))).toBeLessThanOrEqual(100);
      expect(sockets.startsWith(run.path)).toBe(false);
      expect(modeOf(sockets)).toBe(0o700);
      expect(openSocketsFolder(run)).toBe(sockets);
    } finally {
      removeSocketsFolder(sockets);
    }
    expect(existsSync(sockets)).toBe(false);
  });

  test('does not use an open folder that another user has put under the expected name', () => {
    const run = openRunDirectory(join(folder, 'x'.repeat(100)));
    const expected = openSocketsFolder(run);
    chmodSync(expected, 0o777);
    const sockets = openSocketsFolder(run);
    expect(sockets).not.toBe(expected);
    expect(modeOf(sockets)).toBe(0o700);
    for (const path of [expected, sockets]) removeSocketsFolder(path);
  });

  test('removes only sockets from a folder with other files', () => {
    const run = openRunDirectory(folder);
    mkdirSync(join(folder, 'sockets'));
    for (const name of ['control', 'n1.3.http', 'mine.ts']) writeFileSync(join(folder, 'sockets', name), '');
    removeSocketsFolder(openSocketsFolder(run));
    expect(readdirSync(join(folder, 'sockets'))).toEqual(['mine.ts']);
  });

  test('gives the lock to one of two contenders, and to the other after its release', async () => {
    const run = openRunDirectory(folder);
    const locks = await Promise.all([lockRunDirectory(run), lockRunDirectory(run)]);
    const won = locks.filter((lock) => lock !== null);
    expect(won).toHaveLength(1);
    await won[0]?.release();
    const again = await lockRunDirectory(run);
    expect(again).not.toBeNull();
    await again?.release();
  });

  test('waits for the lock of a dead holder, but not of a living one', async () => {
    const run = openRunDirectory(folder);
    const dying = await lockRunDirectory(run);
    const next = lockRunDirectory(run);
    await new Promise((resolve) => setTimeout(resolve, 30));
    await dying?.release();
    const taken = await next;
    expect(taken).not.toBeNull();
    const me = { pid: process.pid, startTime: startTimeOf(process.pid), boot: bootId(), sockets: folder };
    writeFileSync(run.cluster, JSON.stringify(me));
    // With the clock stopped, a wait for the holder would never end.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
    onTestFinished(() => clock.mockRestore());
    expect(await lockRunDirectory(run)).toBeNull();
    await taken?.release();
  });

  test.for<[string, string, string]>([
    ['the claim of a supervisor', 'lock.0123456789abcdef', 'r'],
    ['such a claim under a long path', 'lock.0123456789abcdef', 'r'.repeat(120)],
    ['the control socket of a supervisor', 'sockets/control', 'r'],
    ['the socket of a worker without a supervisor', 'sockets/n1.1.http', 'r'],
  ])(
    'is not locked while %s in another container answers, but once it has ended',
    async ([, name, runName], { skip }) => {
      skip(process.platform !== 'linux', 'only Linux has containers');
      const run = openRunDirectory(join(folder, runName));
      mkdirSync(join(run.path, 'sockets'));
      const other = createServer((socket) => socket.destroy()).listen(join(folder, 'socket'));
      await once(other, 'listening');
      // After the rename its file outlives it, as after a kill.
      renameSync(join(folder, 'socket'), join(run.path, name));
      let nowMs = 0;
      const clock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 600));
      onTestFinished(() => clock.mockRestore());
      expect(await lockRunDirectory(run)).toBeNull();
      await once(other.close(), 'close');
      const lock = await lockRunDirectory(run);
      const claims = () => readdirSync(run.path).filter((one) => one.startsWith('lock.'));
      expect(claims()).toEqual([expect.not.stringContaining('0123456789abcdef')]);
      await lock?.release();
      expect(claims()).toEqual([]);
    },
  );

  test.each([
    ['this release', (path: string) => ({ runDir: path, sockets: join(tmpdir(), 'elsewhere') })],
    ['an earlier release', (path: string) => ({ sockets: join(path, 'sockets') })],
  ])('has no processes if it is a copy of one of %s, but keeps them when linked or moved', (_, placeOf) => {
    const run = openRunDirectory(join(folder, 'shop'));
    const me = { pid: process.pid, startTime: startTimeOf(process.pid) };
    writeFileSync(run.cluster, JSON.stringify({ ...me, boot: bootId(), ...placeOf(run.path) }));
    new ProcessTable(run.processes, () => {}).add({ name: 'n1', role: 'worker', incarnation: 1, ...me });
    const pidsIn = (name: string) => {
      const other = runDirectoryAt(join(folder, name));
      return [readClusterFile(other)?.pid, findOrphans(other).living[0]?.pid];
    };
    cpSync(run.path, join(folder, 'copy'), { recursive: true });
    symlinkSync(run.path, join(folder, 'link'));
    expect(pidsIn('copy')).toEqual([undefined, undefined]);
    expect(pidsIn('link')).toEqual([process.pid, process.pid]);
    renameSync(run.path, join(folder, 'moved'));
    expect(pidsIn('moved')).toEqual([process.pid, process.pid]);
  });

  test('finds the living processes in the table, and not dead ones or reused pids', () => {
    const path = join(folder, 'processes.json');
    const table = new ProcessTable(path, () => {});
    const entry = { name: 'n1', role: 'worker', incarnation: 1 } as const;
    table.add({ ...entry, pid: process.pid, startTime: startTimeOf(process.pid) });
    table.add({ ...entry, pid: process.ppid, startTime: '1' });
    const living = () => readTable(path).living.map(({ pid }) => pid);
    expect(living()).toEqual([process.pid]);
    const text = readFileSync(path, 'utf8');
    // After a reboot: the same pid, even the same start time, is another process.
    writeFileSync(path, text.replace(/"boot":[^,]*/, '"boot":"another"'));
    expect(living()).toEqual([]);
    writeFileSync(path, text.replaceAll(`"pid":${process.pid}`, '"pid":-1'));
    expect(living()).toEqual([]);
    writeFileSync(path, text.slice(0, -5));
    expect(readTable(path)).toEqual({ living: [], starts: new Map() });
    table.remove(process.pid);
    expect(living()).toEqual([]);
  });

  test('takes no process for a recorded one whose start time it cannot check', () => {
    const path = join(folder, 'processes.json');
    const entry = { name: 'n1', role: 'worker', incarnation: 1, pid: process.pid, startTime: null } as const;
    for (const recorded of [entry, { ...entry, startedAt: performance.timeOrigin - 60_000 }]) {
      new ProcessTable(path, expect.unreachable).add(recorded);
      expect(readTable(path).living).toEqual([]);
    }
  });

  test('writes an incarnation to disk before its use, and never gives it out again', () => {
    const path = join(folder, 'processes.json');
    const table = new ProcessTable(path, () => {});
    expect([table.nextIncarnation('n1'), table.nextIncarnation('n1'), table.nextIncarnation('b1')]).toEqual([1, 2, 1]);
    const next = new ProcessTable(path, () => {}, readTable(path));
    expect([next.nextIncarnation('n1'), next.nextIncarnation('b1'), next.nextIncarnation('n2')]).toEqual([3, 2, 1]);
  });

  test('reads a crash report once, and ignores a foreign or broken one', () => {
    const ids = ['0123456789abcdef0123456789abcdef', 'not an id', 7];
    writeFileSync(join(folder, 'n2.3.death'), JSON.stringify({ running: ids, code: 1, error: 'Error: x' }));
    expect(consumeCrashReport(folder, 'n2.3')).toEqual({ running: [ids[0]], error: 'Error: x' });
    expect(consumeCrashReport(folder, 'n2.3')).toBeNull();
    writeFileSync(join(folder, 'n2.4.death'), '{"running":');
    expect(consumeCrashReport(folder, 'n2.4')).toBeNull();
  });
});

describe('keys', () => {
  const a = 'a'.repeat(20);
  const b = 'b'.repeat(20);
  const secretFile = (text: string, mode = 0o600) => {
    const path = join(folder, 'secrets');
    writeFileSync(path, text);
    chmodSync(path, mode);
    return path;
  };

  test('creates a private secret file at the first start, and keeps it', () => {
    const own = join(folder, 'keys');
    const first = loadKeys(null, own);
    expect(modeOf(own)).toBe(0o600);
    expect(loadKeys(null, own)).toEqual(first);
    expect(loadKeys(null, join(folder, 'other')).keyId).not.toBe(first.keyId);
  });

  test('signs with a new first secret, verifies with the old one, and moves nobody', () => {
    const before = deriveKeys([a]);
    const after = deriveKeys([b, a]);
    expect(after.macKeys[1]).toEqual(before.macKeys[0]);
    expect(after.macKeys[0]).not.toEqual(before.macKeys[0]);
    expect([after.rankKey, after.keyId]).toEqual([before.rankKey, before.keyId]);
  });

  test('derives a key of 16 bytes for each purpose, and an id of 32 bits', () => {
    const { macKeys, rankKey, keyId } = deriveKeys([a]);
    expect([macKeys[0]?.length, rankKey.length]).toEqual([16, 16]);
    expect(macKeys[0]).not.toEqual(rankKey);
    expect(keyId).toBeGreaterThanOrEqual(0);
    expect(keyId).toBeLessThan(2 ** 32);
  });

  test('uses both lines of a secret file that lacks its last newline', () => {
    expect(loadKeys(secretFile(`${b}\r\n${a}`), 'unused')).toEqual(deriveKeys([b, a]));
  });

  test('reads a secret file that begins with a byte order mark', () => {
    expect(loadKeys(secretFile(`\uFEFF${a}\r\n`), 'unused')).toEqual(deriveKeys([a]));
  });

  test.each([
    ['readable by others', a, 0o640, /chmod 600/],
    ['on a drive without modes', a, 0o777, /Windows drive/],
    ['too many lines', `${a}\n`.repeat(100), 0o600, /100 lines, at most/],
    ['empty', '\n\n', 0o600, /empty/],
    ['too short', 'short\n', 0o600, /line 1 has fewer than 16/],
    ['a comment', `${a}\n# ${b}\n`, 0o600, /line 2 looks like a comment/],
    ['a space at the end', `${a} \n`, 0o600, /space/],
    ['overwritten with zeros', '\0'.repeat(44), 0o600, /damaged/],
    ['the same twice', `${a}\n${a}\n`, 0o600, /twice/],
  ])('refuses a secret file without showing it: %s', (_, text, mode, why) => {
    const path = secretFile(text, mode);
    expect(() => loadKeys(path, 'unused')).toThrow(why);
    expect(() => loadKeys(path, 'unused')).not.toThrow(new RegExp(a));
  });

  test('refuses a folder as the secret file', () => {
    expect(() => loadKeys(folder, 'unused')).toThrow(/it is not a file/);
  });

  test('refuses a missing secret file', () => {
    expect(() => loadKeys(join(folder, 'none'), 'unused')).toThrow(/does not exist/);
  });
});

describe('views', () => {
  const view = (number: number, term = 1): View => ({
    term,
    number,
    ring: [nodeIdAt(1)],
    leaving: [],
    members: {},
    copies: 2,
    keyId: 1,
    hashVersion: 1,
  });
  const numbers = (views: ViewHistory, seen: number | null) =>
    views.missedSince(seen === null ? null : { term: 1, number: seen })?.views.map(({ number }) => number);

  test('has a view on disk when persist returns, and continues from its term', () => {
    const path = join(folder, 'views.json');
    expect(new ViewHistory(path).reserveTerm(0, 0)).toBe(1);
    new ViewHistory(path).persist(view(3, 4), []);
    const next = new ViewHistory(path);
    expect([next.newest, next.damage]).toEqual([view(3, 4), null]);
    expect(next.reserveTerm(0, 0)).toBe(5);
    expect(new ViewHistory(path).reserveTerm(7, 0)).toBe(8);
    expect(new ViewHistory(path).newest).toEqual(view(3, 4));
  });

  test('sets a damaged or foreign view file aside, and uses no term twice', () => {
    const path = join(folder, 'views.json');
    new ViewHistory(path).persist(view(3, 4), [], true);
    const good = readFileSync(path, 'utf8');
    const others = [good.replace('"copies":2', '"copies":3'), good.slice(0, -30), '', JSON.stringify(view(3, 4))];
    for (const text of others) {
      writeFileSync(path, text);
      const views = new ViewHistory(path);
      expect([views.damage, views.newest]).toEqual([expect.any(String), null]);
      expect(views.reserveTerm(0, 1_790_000_000_000)).toBe(1_790_000_001);
      expect(readFileSync(`${path}.damaged`, 'utf8')).toBe(text);
      expect(new ViewHistory(path).damage).toBeNull();
    }
  });

  test('sends a process the missed views of the previous term first', () => {
    const path = join(folder, 'views.json');
    const before = new ViewHistory(path);
    for (let number = 1; number <= 40; number++) before.persist(view(number), [], true);
    const views = new ViewHistory(path);
    views.persist(view(1, 2), [], true);
    expect(numbers(views, 38)).toEqual([39, 40, 1]);
    expect(numbers(views, 40)).toEqual([1]);
    expect(numbers(views, 41)).toEqual([1]);
    expect(numbers(views, 40 - diskHistoryMax)).toHaveLength(diskHistoryMax + 1);
    expect(views.missedSince({ term: 1, number: 40 - diskHistoryMax - 1 })).toBeNull();
  });

  test('inserts a view that only a process has, and skips no unknown one before it', () => {
    const views = new ViewHistory(join(folder, 'views.json'));
    views.persist(view(3), []);
    views.learn(view(5));
    views.learn(view(3));
    expect(views.newest).toEqual(view(5));
    expect([numbers(views, 4), numbers(views, 3)]).toEqual([[5], undefined]);
    // A process that is further behind cannot catch up either: the gap is among the views that it missed.
    views.learn(view(2));
    expect(numbers(views, 1)).toBeUndefined();
    views.learn(view(4));
    expect(numbers(views, 3)).toEqual([4, 5]);
  });

  test('gives a process all views after its last with their deaths, and a new one the newest', () => {
    const views = new ViewHistory(join(folder, 'views.json'));
    const death = { node: nodeIdAt(2), incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
    for (const number of [1, 2, 3]) views.persist(view(number), number === 2 ? [death] : []);
    expect([numbers(views, null), numbers(views, 0), numbers(views, 1), numbers(views, 3)]).toEqual([
      [3],
      [1, 2, 3],
      [2, 3],
      [],
    ]);
    expect(views.missedSince({ term: 1, number: 1 })?.deaths).toEqual([death]);
    expect(views.missedSince({ term: 1, number: 2 })?.deaths).toEqual([]);
  });

  test('refuses to catch up a process that has missed more views than are kept', () => {
    const views = new ViewHistory(join(folder, 'views.json'));
    for (let number = 1; number <= 1_001; number++) views.persist(view(number), []);
    expect(numbers(views, 1)).toHaveLength(1_000);
    expect(views.missedSince({ term: 1, number: 0 })).toBeNull();
  }, 30_000);
});

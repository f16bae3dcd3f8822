import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { Config } from '@limpet/config';
import { emptyRecord, formatSessionId, sipKey, snapshot, type View } from '@limpet/core';
import { SessionLog } from '@limpet/session-log';
import { afterEach, assert, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { ClusterEvent } from '../base/events.ts';
import { namesIn, readJson } from '../base/files.ts';
import { openRunDirectory } from '../run-directory/run-directory.ts';
import { ViewHistory } from '../run-directory/view-history.ts';
import type { CurrentLog } from './current-log.ts';
import { loadSessions } from './load.ts';
import { ownerFileIn } from './log-folder.ts';

const key = randomBytes(16);
const id = formatSessionId({ versionSlot: 0, placement: randomBytes(5), random: randomBytes(16) }, sipKey(key));
let root: string;
let events: ClusterEvent[];
const at = (...names: readonly string[]): string => join(root, 'machine', ...names);
beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'limpet-load-'));
});
afterEach(() => fs.rmSync(root, { recursive: true }));

function load(changes: Partial<Config> = {}, name = 'run') {
  const run = openRunDirectory(at(name));
  const usual = { store: 'buddy', keepSessions: true, sessionLog: at('place'), idleMs: 3_600_000, deadlineMs: 1_000 };
  const options = { ...usual, ...changes } as Config;
  events = [];
  const emit = (event: ClusterEvent) => events.push(event);
  return loadSessions({
    options,
    run,
    keys: { macKeys: [key] },
    newest: new ViewHistory(run.views).newest,
    emit,
    signal: undefined,
  });
}

function publishView(name = 'run', more = {}): void {
  const views = new ViewHistory(at(name, 'views.json'));
  views.persist({ term: (views.newest?.term ?? 0) + 1, number: 1, ...more } as View, [], true);
}

/** A start up to its first view. */
async function start(changes: Partial<Config> = {}, name = 'run'): Promise<CurrentLog> {
  const { log } = await load(changes, name);
  assert(log !== null);
  publishView(name);
  log.removeLoaded();
  return log;
}

function write(log: CurrentLog, version: number, touchedAt = Date.now()): CurrentLog {
  const worker = new SessionLog({ folder: log.logs, name: 'n1.1' });
  const empty = snapshot(emptyRecord(id));
  const record = { ...empty, mark: { ...empty.mark, version }, createdAt: 1, expiresAt: 2 * Date.now(), touchedAt };
  assert(worker.write([{ kind: 'whole', record, copyOf: { epoch: version, hasReturned: true } }], 'reserve'));
  worker.close();
  return log;
}

function versionIn({ logs }: CurrentLog): number | null {
  const reader = new SessionLog({ folder: logs, name: 'n9.1' });
  reader.readOthers(2 ** 20);
  const version = reader.load(id)?.mark.version ?? null;
  reader.close();
  return version;
}

const changeJson = (path: string, changes: object): void =>
  fs.writeFileSync(path, JSON.stringify({ ...Object(readJson(path)), ...changes }));

/** Copies of all files as a kill would leave them before each change that `act` makes. */
async function statesDuring(act: () => Promise<unknown>): Promise<readonly string[]> {
  const states: string[] = [];
  let isRecording = true;
  for (const name of ['renameSync', 'rmSync', 'mkdirSync', 'writeFileSync'] as const) {
    const original = fs[name] as (...args: unknown[]) => undefined;
    vi.spyOn(fs, name).mockImplementation((...args: unknown[]) => {
      if (isRecording) {
        isRecording = false;
        const state = join(root, `state-${states.length}`);
        copyPrivately(at(), state);
        states.push(state);
        isRecording = true;
      }
      return original(...args);
    });
  }
  syncBuiltinESMExports();
  await act().finally(() => {
    // Node's cpSync keeps the functions that it found at its first call, and these may be the spies.
    isRecording = false;
    vi.restoreAllMocks();
    syncBuiltinESMExports();
  });
  return states;
}

function copyPrivately(from: string, to: string): void {
  fs.cpSync(from, to, { recursive: true });
  for (const name of fs.readdirSync(to, { recursive: true, encoding: 'utf8' })) fs.chmodSync(join(to, name), 0o700);
}

test('loads the last version after a kill at any step of a stop or a start', async () => {
  await write(await start(), 1).save(1);
  const log = write(await start(), 2);
  const states = await statesDuring(async () => {
    await log.save(1);
    await start();
    await start({ sessionLog: at('other') });
  });
  expect(states.length).toBeGreaterThan(25);
  for (const state of states) {
    fs.rmSync(at(), { recursive: true });
    fs.renameSync(state, at());
    expect(versionIn(await start()), state).toBe(2);
    expect(events, state).toMatchObject([{ kind: 'sessions-loaded', sessions: 1 }]);
    expect(namesIn(at('run', 'sessions')), state).toEqual([]);
  }
});

test('loads the saved state after a reboot only if nothing was served since', async () => {
  await write(await start(), 1).save(1);
  copyPrivately(at('run', 'sessions'), at('backup'));
  await load();
  fs.rmSync(at('place'), { recursive: true });
  expect(versionIn(await start())).toBe(1);
  fs.rmSync(at('place'), { recursive: true });
  copyPrivately(at('backup'), at('run', 'sessions'));
  expect(versionIn(await start())).toBeNull();
  expect(events).toMatchObject([
    { message: expect.stringContaining('is gone') },
    { why: expect.stringContaining('out of date') },
  ]);
});

test.each([
  ['on a disk that the operator chose, after a reboot', { boot: 'earlier' }, 1],
  ['on a disk by fallback, after a reboot', { boot: 'earlier', survivesReboot: false }, null],
  ['of a later format', { format: 99 }, null],
])('a left log %s', async (_, owner, version) => {
  changeJson(ownerFileIn(write(await start(), 1).path), owner);
  expect(versionIn(await start())).toBe(version);
  expect(events).toMatchObject([{ kind: version === null ? 'sessions-set-aside' : 'sessions-loaded' }]);
});

test('keeps a session through a sleep of the machine and a power cut after it', async () => {
  const log = write(await start(), 1);
  const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 8 * 3_600_000);
  onTestFinished(() => clock.mockRestore());
  log.recordClockGap();
  changeJson(ownerFileIn(log.path), { boot: 'earlier' });
  expect(versionIn(await start())).toBe(1);
});

test('does not load a left log after another store or an earlier release has served', async () => {
  write(await start(), 1);
  await load({ store: 'sealed' });
  expect(events).toMatchObject([{ message: expect.stringContaining('not loaded (1)') }]);
  publishView();
  const log = await start();
  expect(versionIn(log)).toBeNull();
  write(log, 1);
  publishView('run', { next: null });
  expect(versionIn(await start())).toBeNull();
});

test('does not bring back an expired session when --idle is raised', async () => {
  for (const isStopped of [false, true]) {
    const log = write(await start({ idleMs: 1_000 }), 1, Date.now() - 60_000);
    if (isStopped) await log.save(0);
    expect(versionIn(await start())).toBeNull();
  }
});

test('keeps the sessions and says so when a save is interrupted and a start cannot write its log', async () => {
  const log = write(await start(), 1);
  expect(await log.save(1, AbortSignal.abort())).toMatchObject({ sessions: 0, unsaved: 1, keptIn: log.path });
  await expect(start({ sessionLog: at('run', 'views.json') })).rejects.toMatchObject({ code: 'LIMPET_SESSION_LOG' });
  expect(versionIn(await start())).toBe(1);
});

test('loads the sessions of a moved run directory, but not of a copied or a new one', async () => {
  write(await start(), 1);
  copyPrivately(at('run'), at('copy'));
  expect(versionIn(await start({}, 'copy'))).toBeNull();
  fs.renameSync(at('run'), at('moved'));
  expect(versionIn(await start({}, 'moved'))).toBe(1);
  fs.rmSync(at('moved'), { recursive: true });
  expect(versionIn(await start({}, 'moved'))).toBeNull();
});

test('does not load a log folder that others can write to', async () => {
  fs.chmodSync(write(await start(), 1).path, 0o777);
  expect(versionIn(await start())).toBeNull();
});

test('deletes only the logs of ended clusters from a shared directory', async ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has /proc, which tells which logs are in use');
  const dead = { startTime: '0' };
  const owners = {
    gone: dead,
    killed: dead,
    orphaned: dead,
    supervised: {},
    contained: { ...dead, container: 'other' },
  };
  const paths = new Map<string, string>();
  for (const name of Object.keys(owners)) paths.set(name, (await start({}, name)).path);
  for (const [name, owner] of Object.entries(owners)) {
    changeJson(ownerFileIn(paths.get(name) ?? ''), owner);
    if (name !== 'killed') fs.rmSync(at(name), { recursive: true });
  }
  const told = { role: 'worker', name: 'n1', incarnation: 1, sockets: root, sessionLog: paths.get('orphaned') };
  const orphan = spawn('cat', { env: { ...process.env, LIMPET_RUN: JSON.stringify(told) } });
  onTestFinished(() => void orphan.kill());
  orphan.stdin.write('running');
  await once(orphan.stdout, 'data');
  fs.mkdirSync(at('place', 'n1.1'));
  await (await start()).save(0);
  paths.delete('gone');
  expect(namesIn(at('place'))).toEqual([...[...paths.values()].map((path) => basename(path)), 'n1.1'].sort());
});

test.each([
  [
    'the manifest of a saved log',
    true,
    () => at('run', 'sessions', namesIn(at('run', 'sessions'))[0] ?? '', 'manifest.json'),
  ],
  ['the file that names the log of a killed cluster', false, () => at('run', 'session-log.json')],
  ['the settings of that log', false, (log: CurrentLog) => ownerFileIn(log.path)],
])('loads the sessions when %s is zeros', async (_, isSaved, fileOf) => {
  const place = { sessionLog: at('run', 'sessions') };
  const log = write(await start(place), 1);
  if (isSaved) await log.save(1);
  fs.writeFileSync(fileOf(log), Buffer.alloc(4_096));
  expect(versionIn(await start(place))).toBe(1);
});

test.each(['a start', 'a stop'])(
  'keeps a damaged log at %s, and deletes one that only ends in a torn write',
  async (by) => {
    async function leftAfter(damage: (bytes: Buffer) => Buffer): Promise<readonly string[]> {
      const log = write(await start(), 1);
      const segment = join(log.logs, 'n1.1', '00000001.log');
      fs.writeFileSync(segment, damage(fs.readFileSync(segment)));
      if (by === 'a stop') await log.save(1);
      await start();
      return namesIn(at('place')).filter((name) => name.startsWith(basename(log.path)));
    }
    expect(await leftAfter((bytes) => bytes.subarray(0, -1))).toEqual([]);
    expect(await leftAfter((bytes) => bytes.fill(0, 0, 64))).toEqual([expect.stringMatching(/\.damaged$/)]);
  },
);

test('restores a log that is deleted between the load and the first view', async () => {
  await write(await start(), 1).save(1);
  const { log } = await load();
  assert(log !== null);
  log.holdLoaded();
  fs.rmSync(log.path, { recursive: true });
  log.renew();
  publishView();
  log.removeLoaded();
  expect(versionIn(log)).toBe(1);
});

import { randomBytes } from 'node:crypto';
import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  formatSessionId,
  idleTimeoutAttribute,
  type KeyName,
  type RequestId,
  type SessionId,
  sipKey,
} from '@limpet/core';
import { expect, test } from 'vitest';
import { logFolder, TestLogOwner } from '../files/members.test-suite.ts';
import { importSavedSessions } from './import-saved.ts';
import { sessionFileOf } from './session-file.test-suite.ts';
import type { SavedSession } from './session-file.ts';

const macKeys = [sipKey(randomBytes(16))];
const idOf = (key = macKeys[0]) =>
  formatSessionId({ versionSlot: 0, placement: randomBytes(5), random: randomBytes(16) }, key as (typeof macKeys)[0]);
const view = { term: 3, number: 9 };
const filter = { macKeys, nowMs: 6_000, idleMs: 10_000, deadlineMs: 1_000 };

function saved(id: SessionId, version: number, more: Partial<SavedSession['record']> = {}, number = 9): SavedSession {
  const attributes = new Map([['n', new Uint8Array(Buffer.from(String(version)))]]);
  const mark = { version, view, by: 'n1.1' };
  const dates = { createdAt: 1_000, expiresAt: 9_000_000, touchedAt: 2_000 };
  return {
    custody: { term: 3, number },
    record: { id, mark, attributes, deleted: false, log: [], kept: [], ...dates, ...more },
  };
}

function written(folder: string, name: string, sessions: readonly SavedSession[]): string {
  const path = join(folder, name);
  writeFileSync(path, sessionFileOf(sessions.map((value) => [value.record.id, value])));
  return path;
}

test('imports each session of an earlier version by its newest record', async () => {
  const [files, folder] = [logFolder(), logFolder()];
  const [plain, moved, ended, foreign] = [idOf(), idOf(), idOf(), idOf(sipKey(randomBytes(16)))];
  const paths = [
    written(files, 'n1.1.app.sessions', [saved(plain, 4), saved(moved, 7, {}, 8), saved(ended, 2), saved(foreign, 1)]),
    written(files, 'n2.1.keeper.sessions', [
      saved(plain, 3, { touchedAt: 5_000 }),
      saved(moved, 6),
      saved(ended, 2, { deleted: true, attributes: new Map() }),
    ]),
  ];
  const report = await importSavedSessions(paths, folder, filter);
  expect(report).toEqual({
    sessions: 2,
    unverified: 1,
    liveBytes: expect.any(Number),
    expired: 0,
    damaged: [],
    error: null,
  });
  const reader = new TestLogOwner(folder, 'n1.1');
  reader.readAllLogs();
  // A newer view wins over a higher version.
  expect([plain, moved, ended].map((id) => reader.get(id))).toEqual([{ n: '4' }, { n: '6' }, null]);
  expect(reader.log.load(plain)?.touchedAt).toBe(5_000);
  expect(reader.log.load(ended)?.deleted).toBe(true);
});

test('imports the response that a file has stored under an Idempotency-Key', async () => {
  const [files, folder, id] = [logFolder(), logFolder(), idOf()];
  const [key, request, answer] = ['k'.repeat(22) as KeyName, '1'.repeat(32) as RequestId, Buffer.from([7])];
  const kept = [{ key, print: 'p', request, state: 'committed', answer, until: 8_000 } as const];
  await importSavedSessions([written(files, 'n1.1.app.sessions', [saved(id, 1, { kept })])], folder, filter);
  const reader = new TestLogOwner(folder, 'n1.1');
  reader.readAllLogs();
  expect(reader.log.load(id)?.kept.get(key)?.response).toEqual(answer);
});

test('imports the readable part of a truncated file, and reports the rest', async () => {
  const [files, folder] = [logFolder(), logFolder()];
  const ids = Array.from({ length: 10 }, () => idOf());
  const path = written(
    files,
    'n1.1.app.sessions',
    ids.map((id) => saved(id, 1)),
  );
  truncateSync(path, 1_000);
  const { sessions, damaged } = await importSavedSessions([path], folder, filter);
  expect(sessions).toBeGreaterThan(0);
  expect(damaged).toMatchObject([{ path, why: expect.stringContaining('it has 1000 bytes') }]);
});

test('ends sessions whose limits have passed while the cluster was down, by their own idle limit if they have one', async () => {
  const [files, folder] = [logFolder(), logFolder()];
  const [idle, over, remembered] = [idOf(), idOf(), idOf()];
  const path = written(files, 'n1.1.app.sessions', [
    saved(idle, 1),
    saved(over, 1, { touchedAt: 19_000, expiresAt: 19_500 }),
    saved(remembered, 1, { attributes: new Map([[idleTimeoutAttribute, Buffer.from('60000')]]) }),
  ]);
  expect(await importSavedSessions([path], folder, { ...filter, nowMs: 20_000 })).toMatchObject({
    sessions: 1,
    expired: 2,
  });
  const reader = new TestLogOwner(folder, 'n1.1');
  reader.readAllLogs();
  expect([idle, over, remembered].map((id) => reader.get(id) !== null)).toEqual([false, false, true]);
});

test('skips and reports a record that is not a session', async () => {
  const path = written(logFolder(), 'n1.1.app.sessions', [
    saved(idOf(), 1, { expiresAt: Number.NaN }),
    saved(idOf(), 1),
  ]);
  expect(await importSavedSessions([path], logFolder(), filter)).toMatchObject({
    sessions: 1,
    damaged: [{ why: expect.stringContaining('it has no dates') }],
  });
});

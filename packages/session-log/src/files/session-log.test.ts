import { appendFileSync, openSync, readdirSync, readFileSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { KeyName, RequestId, SessionId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { logFolder, nextId, TestLogOwner, wholeOf } from './members.test-suite.ts';

const bytes = (text: string): Uint8Array => Buffer.from(text);
const segmentsOf = (folder: string, name: string): readonly string[] =>
  readdirSync(join(folder, name))
    .sort()
    .map((file) => join(folder, name, file));

describe('a log that another member reads', () => {
  test('gives the reader every field of a session', () => {
    const folder = logFolder();
    const [writer, reader] = [new TestLogOwner(folder, 'n1.1'), new TestLogOwner(folder, 'n2.1')];
    const [id, carried] = [nextId(), '9'.repeat(32) as RequestId];
    writer.set(id, { plain: 'a', 'Größe €': 'ü'.repeat(100), ['x'.padEnd(60, 'y')]: '' });
    const kept = { key: 'k'.repeat(22) as KeyName, print: 'p'.repeat(22), request: carried, until: 5_000 } as const;
    writer.set(id, { plain: 'b' }, 2_000, {
      response: bytes('HTTP/1.1 200 OK'),
      carries: [carried],
      kept: [{ ...kept, state: 'committed', response: bytes('kept') }],
      change: { set: new Map([['plain', bytes('b')]]), remove: ['Größe €'] },
    });
    reader.readAllLogs();
    const [written, read] = [writer.log.load(id), reader.log.load(id)];
    expect(read).not.toBeNull();
    expect(read && wholeOf(read)).toEqual(written && wholeOf(written));
    expect(read?.log.get(carried)).toMatchObject({ state: 'carried' });
    expect(read?.attributes.has('Größe €')).toBe(false);
    expect(reader.log.find(id)?.touchedAt).toBe(2_000);
  });

  test('delivers the records, notes and uses of one write in their order', () => {
    const folder = logFolder();
    const [writer, reader] = [new TestLogOwner(folder, 'n1.1'), new TestLogOwner(folder, 'n2.1')];
    const id = nextId();
    writer.set(id, { n: '1' });
    const view = { term: 1_800_000_000, number: 7 };
    const notes = [
      { kind: 'running', id, requests: ['1'.repeat(32) as RequestId] },
      { kind: 'end-all', view, sequence: 1, attribute: 'half a pair: \ud83d', value: bytes('v') },
      { kind: 'ended-all', to: 'n2.1', sequence: 1, sessions: 2, isWhole: true },
      { kind: 'settled', to: 'n2.1', sequence: 3, verdict: 'gone', mark: null },
      { kind: 'finished', id, request: '1'.repeat(32) as RequestId },
    ] as const;
    writer.log.write([
      ...notes.map((note) => ({ kind: 'note', note }) as const),
      { kind: 'touches', sessions: [[id, 9_000]] },
    ]);
    const { received, isAtEnd } = reader.log.readOthers(1024 ** 2);
    expect(isAtEnd).toBe(true);
    expect(received).toEqual(notes.map((note) => ({ log: 'n1.1', note })));
    expect(reader.log.load(id)?.touchedAt).toBe(9_000);
  });

  test('rewrites equally busy sessions again and again, but never two in a row', () => {
    const writer = new TestLogOwner(logFolder(), 'n1.1');
    const ids = Array.from({ length: 4 }, nextId);
    const rewritten: (SessionId | null)[] = [];
    for (const id of ids) writer.set(id, { large: 'x'.repeat(20_000) });
    for (let round = 0; round < 100; round += 1) {
      for (const id of ids) {
        writer.set(id, { small: 'y'.repeat(2_000) });
        const entry = writer.log.find(id);
        rewritten.push(entry?.chain === entry?.length ? id : null);
      }
    }
    for (const id of ids) expect(rewritten.filter((one) => one === id).length).toBeGreaterThan(3);
    expect(rewritten.filter((id, at) => id !== null && rewritten[at - 1] !== null)).toEqual([]);
  });

  test('reads a session whole that is larger than one read', () => {
    const folder = logFolder();
    const [writer, reader] = [new TestLogOwner(folder, 'n1.1'), new TestLogOwner(folder, 'n2.1')];
    const [large, small] = [nextId(), nextId()];
    const value = 'x'.repeat(1_000_000);
    writer.set(large, { value });
    writer.set(small, { n: '1' });
    while (!reader.log.readOthers(1_000).isAtEnd);
    expect([reader.get(large), reader.get(small)]).toEqual([{ value }, { n: '1' }]);
  });
});

describe('a damaged log', () => {
  function written(): { readonly folder: string; readonly ids: readonly SessionId[]; readonly file: string } {
    const folder = logFolder();
    const writer = new TestLogOwner(folder, 'n1.1');
    const ids = Array.from({ length: 20 }, nextId);
    for (const [at, id] of ids.entries()) writer.set(id, { n: String(at) });
    return { folder, ids, file: segmentsOf(folder, 'n1.1')[0] ?? '' };
  }
  const readBy = (folder: string, ids: readonly SessionId[]) => {
    const reader = new TestLogOwner(folder, 'n9.1');
    reader.readAllLogs();
    reader.log.maintenance.closeEndedLogs(() => true);
    return { found: ids.filter((id) => reader.get(id) !== null).length, damaged: reader.log.damaged };
  };

  test('skips and counts a last record that is torn at any byte', () => {
    const { folder, ids, file } = written();
    const whole = readFileSync(file);
    for (let lost = 1; lost < 100; lost += 9) {
      writeFileSync(file, whole.subarray(0, whole.length - lost));
      expect(readBy(folder, ids)).toEqual({ found: ids.length - 1, damaged: 1 });
    }
  });

  test.each([
    ['before', false],
    ['after', true],
  ])('counts a torn record whose log is deleted %s the check of every second', (_, isChecked) => {
    const { folder, file } = written();
    writeFileSync(file, readFileSync(file).subarray(0, -1));
    const reader = new TestLogOwner(folder, 'n9.1');
    reader.readAllLogs();
    if (isChecked) reader.log.maintenance.closeEndedLogs(() => true);
    reader.log.maintenance.deleteLog('n1.1');
    reader.readAllLogs();
    reader.log.maintenance.closeEndedLogs(() => true);
    expect(reader.log.damaged).toBe(1);
  });

  test('loses and counts at most one record when any byte is changed', () => {
    const { folder, ids, file } = written();
    const whole = readFileSync(file);
    for (let at = 32; at < whole.length; at += 41) {
      const damaged = Buffer.from(whole);
      damaged[at] = (damaged[at] ?? 0) ^ 0x5a;
      writeFileSync(file, damaged);
      const { found, damaged: count } = readBy(folder, ids);
      expect(found, `byte ${at}`).toBe(ids.length - 1);
      expect(count, `byte ${at}`).toBe(1);
    }
  });

  test('waits for the rest of a record that is still being written', () => {
    const { folder, ids, file } = written();
    const whole = readFileSync(file);
    truncateSync(file, whole.length - 100);
    const reader = new TestLogOwner(folder, 'n9.1');
    reader.readAllLogs();
    appendFileSync(file, whole.subarray(whole.length - 100));
    reader.readAllLogs();
    expect(ids.map((id) => reader.get(id))).toEqual(ids.map((_, at) => ({ n: String(at) })));
  });

  test('reads the records of a segment whose head is damaged', () => {
    const folder = logFolder();
    const writer = new TestLogOwner(folder, 'n1.1', 2_000);
    const ids = Array.from({ length: 30 }, nextId);
    for (const id of ids) writer.set(id, { n: '1' });
    const [first = ''] = segmentsOf(folder, 'n1.1');
    writeSync(openSync(first, 'r+'), 'damaged', 10);
    expect(readBy(folder, ids)).toEqual({ found: ids.length, damaged: 1 });
  });
});

describe('compaction', () => {
  test('keeps the log small and complete while some sessions change and others rest', () => {
    const folder = logFolder();
    const writer = new TestLogOwner(folder, 'n1.1', 20_000);
    const follower = new TestLogOwner(folder, 'n2.1');
    const ids = Array.from({ length: 300 }, nextId);
    const expected = new Map<SessionId, Readonly<Record<string, string>>>();
    for (const id of ids) writer.set(id, { idle: 'x'.repeat(50) });
    for (let change = 0; change < 2_500; change += 1) {
      const id = ids[(change * 7) % 40] as SessionId;
      writer.set(id, { n: String(change) });
      if (change % 3 === 0) writer.log.maintenance.compact(4_096);
      if (change % 50 === 0) follower.log.readOthers(10_000);
    }
    writer.compactAll();
    const { log, live } = writer.log.sizes;
    expect(log).toBeLessThan(2 * live + 60_000);
    for (const id of ids) expected.set(id, writer.get(id) ?? {});
    const late = new TestLogOwner(folder, 'n3.1');
    for (const reader of [follower, late]) {
      reader.readAllLogs();
      expect(new Map(ids.map((id) => [id, reader.get(id)]))).toEqual(expected);
      expect(reader.log.damaged).toBe(0);
    }
  });

  test('leaves a session to a reader that is behind, when only the middle of its records has been emptied', () => {
    const [folder, id, busy] = [logFolder(), nextId(), nextId()];
    const [writer, follower] = [new TestLogOwner(folder, 'n1.1', 1_000), new TestLogOwner(folder, 'n2.1')];
    const first = 'x'.repeat(400);
    writer.set(id, { first });
    // A segment with a fresh note is deleted, and stays readable for those who have it open.
    writer.log.write([{ kind: 'note', note: { kind: 'finished', id, request: '1'.repeat(32) as RequestId } }]);
    writer.set(busy, { n: 'x'.repeat(1_000) });
    writer.set(id, { n: 'later' });
    for (let left = 10; left > 0; left -= 1) writer.set(busy, { n: 'x'.repeat(1_000) });
    follower.readAllLogs();
    expect(follower.log.find(id)).toMatchObject({ base: 1, segment: 3 });
    writer.compactAll();
    expect([follower.get(id), follower.log.damaged]).toEqual([{ first, n: 'later' }, 0]);
  });

  test('does not take a former primary’s rewrite for newer than the next primary’s commits', () => {
    const folder = logFolder();
    const former = new TestLogOwner(folder, 'n1.1', 2_000);
    const home = new TestLogOwner(folder, 'n2.1');
    const id = nextId();
    former.set(id, { n: '1' });
    home.readAllLogs();
    home.set(id, { n: '2' });
    // The former primary has not read the new primary's records.
    const other = nextId();
    for (let n = 0; n < 50; n += 1) former.set(other, { n: 'x'.repeat(200) });
    former.compactAll();
    const late = new TestLogOwner(folder, 'n3.1');
    for (const reader of [former, home, late]) {
      reader.readAllLogs();
      expect(reader.get(id)).toEqual({ n: '2' });
    }
  });
});

import { describe, expect, test } from 'vitest';
import { type KeyName, parseKeyName, type RequestId } from '../base/ids.ts';
import { sipKey } from '../base/siphash.ts';
import { formatSessionId } from '../placement/session-id.ts';
import type { Commit, StoredResponse } from '../protocol/messages.ts';
import {
  applyCommit,
  emptyRecord,
  findKeyConflict,
  findStoredResponse,
  keptBytesMax,
  keptKeysMax,
  noMark,
  type StoredResponses,
  snapshot,
  storeResponses,
  type WorkingRecord,
  workingRecord,
} from './record.ts';

const name = (n: number): KeyName => parseKeyName(String(n).padStart(22, '0')) as KeyName;
const requestOf = (n: number): RequestId => String(n).padStart(32, '0') as RequestId;
const entry = (n: number, change: Partial<StoredResponse> = {}): StoredResponse => ({
  key: name(n),
  print: 'p',
  request: requestOf(n),
  state: 'committed',
  response: new Uint8Array([n]),
  until: 1_000,
  ...change,
});

const commitOf = (change: Partial<Commit>): Commit => ({
  request: requestOf(1),
  ordinal: 1,
  change: { set: new Map(), remove: [] },
  destroy: false,
  carries: [],
  response: null,
  kept: [],
  create: null,
  replaces: null,
  at: 0,
  ...change,
});

describe('stored responses', () => {
  test('finds a key until it expires', () => {
    const table: StoredResponses = new Map();
    storeResponses(table, [entry(1)], 0);
    expect(findStoredResponse(table, name(1), 999)).toEqual(entry(1));
    expect(findStoredResponse(table, name(1), 1_000)).toBeNull();
    expect(findStoredResponse(table, name(2), 0)).toBeNull();
    storeResponses(table, [entry(2, { until: 5_000 })], 1_000);
    expect([...table.keys()]).toEqual([name(2)]);
  });

  test('keeps the response of a request when its later commit has none', () => {
    const table: StoredResponses = new Map();
    storeResponses(table, [entry(1, { response: null })], 0);
    storeResponses(table, [entry(1)], 0);
    storeResponses(table, [entry(1, { response: null })], 0);
    expect(findStoredResponse(table, name(1), 0)?.response).toEqual(new Uint8Array([1]));
  });

  test('replaces a carried entry by a committed one, and never the reverse', () => {
    const table: StoredResponses = new Map();
    const carried = entry(1, { state: 'carried', response: null });
    storeResponses(table, [carried], 0);
    expect(findStoredResponse(table, name(1), 0)).toEqual(carried);
    storeResponses(table, [entry(1)], 0);
    storeResponses(table, [carried], 0);
    expect(findStoredResponse(table, name(1), 0)).toEqual(entry(1));
  });

  test('drops the oldest responses above the byte limit, and keeps their keys', () => {
    const table: StoredResponses = new Map();
    const quarter = new Uint8Array(keptBytesMax / 4);
    for (let n = 1; n <= 6; n += 1) storeResponses(table, [entry(n, { response: quarter })], 0);
    expect([...table.values()].map(({ response }) => response !== null)).toEqual([
      false,
      false,
      true,
      true,
      true,
      true,
    ]);
  });

  test('forgets the oldest key when there are too many', () => {
    const table: StoredResponses = new Map();
    for (let n = 0; n <= keptKeysMax; n += 1) storeResponses(table, [entry(n)], 0);
    expect(table.size).toBe(keptKeysMax);
    expect(findStoredResponse(table, name(0), 0)).toBeNull();
    expect(findStoredResponse(table, name(1), 0)).not.toBeNull();
  });

  test('reports a conflict only for another request that has committed under the key', () => {
    const table: StoredResponses = new Map();
    storeResponses(table, [entry(1)], 0);
    const second = commitOf({ request: requestOf(2), kept: [entry(1, { request: requestOf(2) })] });
    expect(findKeyConflict(table, second)).toEqual(entry(1));
    expect(findKeyConflict(table, { ...second, at: 1_000 })).toBeNull();
    expect(findKeyConflict(table, commitOf({ kept: [entry(1)] }))).toBeNull();
  });
});

const id = formatSessionId(
  { versionSlot: 0, placement: new Uint8Array(5), random: new Uint8Array(16) },
  sipKey(new Uint8Array(16)),
);
const markOf = (version: number) => ({ ...noMark, version });

describe('stored responses in a record', () => {
  const recordWith = (...entries: StoredResponse[]): WorkingRecord => {
    const record = emptyRecord(id);
    applyCommit(record, markOf(1), commitOf({ create: { createdAt: 0, expiresAt: 9_000 }, kept: entries }), 0);
    return record;
  };

  test('includes them in a snapshot', () => {
    expect(workingRecord(snapshot(recordWith(entry(1), entry(2)))).kept).toEqual(recordWith(entry(1), entry(2)).kept);
  });

  test('keeps only the entry of the request that destroys the session', () => {
    const record = recordWith(entry(1));
    applyCommit(record, markOf(2), commitOf({ request: requestOf(2), destroy: true, kept: [entry(2)] }), 0);
    expect([...record.kept.keys()]).toEqual([name(2)]);
  });
});

import {
  applyCommit,
  type Commit,
  decideCommit,
  emptyRecord,
  inheritResponses,
  type KeyName,
  logKeptFrom,
  type RequestId,
  type SessionId,
  type StoredResponse,
  type VersionStamp,
} from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { extendForwarded, goesOnFrom } from './ownership.ts';

const requestOf = (digit: string) => digit.repeat(32) as RequestId;
const markOf = (version: number, by = 'n1.1'): VersionStamp => ({ version, view: { term: 1, number: 1 }, by });
const commitOf = (request: string, more: Partial<Commit> = {}): Commit => ({
  request: requestOf(request),
  ordinal: 1,
  change: { set: new Map([['n', new Uint8Array([1])]]), remove: [] },
  destroy: false,
  carries: [],
  response: null,
  kept: [],
  create: null,
  replaces: null,
  at: 1_000,
  ...more,
});
const keptOf = (request: string, key = 'k'): StoredResponse => ({
  key: key.repeat(22) as KeyName,
  print: 'p',
  request: requestOf(request),
  state: 'committed',
  response: new Uint8Array([7]),
  until: 9_000,
});

function sessionWith(...commits: readonly Commit[]) {
  const record = emptyRecord('s'.repeat(40) as SessionId);
  for (const [at, commit] of commits.entries()) applyCommit(record, markOf(at + 1), commit, 0);
  return record;
}

describe('the commit rules', () => {
  test('refuse the same commit twice, and accept the next one of its request', () => {
    const record = sessionWith(commitOf('1', { response: new Uint8Array([5]) }));
    expect(decideCommit(record, null, commitOf('1'))).toEqual({
      kind: 'duplicate',
      answer: new Uint8Array([5]),
    });
    expect(decideCommit(record, null, commitOf('1', { ordinal: 2 })).kind).toBe('safe');
  });

  test('accept the commit of a request that another has carried', () => {
    const record = sessionWith(commitOf('1', { carries: [requestOf('2')] }));
    expect(decideCommit(record, null, commitOf('2')).kind).toBe('safe');
  });

  test('refuse a commit to an ended session, and recognise the one that ended it', () => {
    const record = sessionWith(commitOf('1', { destroy: true }));
    expect(decideCommit(record, null, commitOf('2'))).toEqual({ kind: 'gone' });
    expect(decideCommit(record, null, commitOf('1')).kind).toBe('duplicate');
  });

  test('return the response of another request that has committed under the key, also under the old id', () => {
    const old = sessionWith(commitOf('1', { kept: [keptOf('1')] }));
    const rival = { kind: 'duplicate', answer: new Uint8Array([7]) };
    expect(decideCommit(old, null, commitOf('2', { kept: [keptOf('2')] }))).toEqual(rival);
    expect(decideCommit(sessionWith(), old, commitOf('2', { kept: [keptOf('2')] }))).toEqual(rival);
  });

  test('move the stored responses to a new id', () => {
    const old = sessionWith(commitOf('1', { kept: [keptOf('1')] }));
    const commit = commitOf('2', { kept: [keptOf('2', 'l')] });
    expect(decideCommit(sessionWith(), old, commit).kind).toBe('safe');
    expect(inheritResponses(commit, old).kept).toEqual([keptOf('1'), keptOf('2', 'l')]);
  });

  test('keep the entries of running requests at any age', () => {
    const record = sessionWith(commitOf('1', { at: 100 }), commitOf('2', { at: 90_000 }));
    expect(logKeptFrom(record, [], 100_000, 60_000)).toBe(40_000);
    expect(logKeptFrom(record, [requestOf('1'), requestOf('3')], 100_000, 60_000)).toBe(100);
  });
});

describe('a change from the former primary', () => {
  const moved = markOf(4, 'n2.1');

  test('is accepted on the version that has moved, and on any that this member has made since', () => {
    expect(goesOnFrom(moved, null, 'n2.1', moved)).toBe(true);
    const first = extendForwarded(moved, null, 'n2.1', moved, markOf(5));
    const second = extendForwarded(markOf(5), first, 'n2.1', moved, markOf(6));
    // Sent before the member knew of the last version, of none, and of both.
    for (const base of [markOf(5), moved, markOf(6)]) expect(goesOnFrom(markOf(6), second, 'n2.1', base)).toBe(true);
  });

  test('is refused when another commit came in between', () => {
    const taken = extendForwarded(moved, null, 'n2.1', moved, markOf(5));
    expect(goesOnFrom(markOf(5), null, 'n2.1', moved)).toBe(false);
    expect(goesOnFrom(markOf(6), taken, 'n2.1', moved)).toBe(false);
    expect(goesOnFrom(markOf(5), taken, 'n3.1', moved)).toBe(false);
    // Another commit came in between, so a new run of versions starts.
    expect(extendForwarded(markOf(6), taken, 'n2.1', markOf(6), markOf(7)).base).toEqual(markOf(6));
  });
});

import { assert, expect, test } from 'vitest';
import { errorOf, type SessionRefusal } from '../engine/engine.ts';
import { refusalBy } from './refusal.ts';

/** What the client is told if the app does not catch the error with which `save()` rejects. */
function afterUncaught(verdict: SessionRefusal): SessionRefusal {
  const error = errorOf(verdict);
  assert(error !== null);
  return refusalBy(error);
}

test.each<SessionRefusal>([
  { kind: 'gone' },
  { kind: 'overtaken' },
  { kind: 'too-large' },
  { kind: 'full' },
  { kind: 'unwritable' },
  { kind: 'unloaded', why: 'schema' },
  { kind: 'unknown', why: 'deadline' },
  { kind: 'unknown', why: 'handed-over' },
])('an uncaught error of a save keeps the verdict %j', (verdict) => {
  expect(afterUncaught(verdict)).toEqual(verdict);
});

test('the error of a missed deadline names no time if it does not know one', () => {
  expect(errorOf({ kind: 'unloaded', why: 'deadline' })?.message).toBe(
    'no answer in time: the session could not be loaded',
  );
});

test.each(['moved', 'deadline'] as const)('a handler that has begun is not retried when its load fails: %s', (why) => {
  expect(afterUncaught({ kind: 'unloaded', why }).kind).toBe('unknown');
});

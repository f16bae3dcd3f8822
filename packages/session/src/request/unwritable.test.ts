import { expect, test } from 'vitest';
import { codeOf, Harness } from './request-harness.test-suite.ts';

const before = { count: 1, cart: ['tea'], theme: 'dark' };

/** A session and a full log. `other` keeps the decoded values in memory, as any overlapping request does. */
function withFullLog() {
  const harness = new Harness();
  const id = harness.make(structuredClone(before));
  harness.isLogFull = true;
  return { harness, id, writer: harness.begin(id), other: harness.begin(id) };
}

test('full log: assigned, changed in place and deleted: a later request neither sees nor commits it', () => {
  const { harness, id, writer, other } = withFullLog();
  writer.session['count'] = 2;
  (writer.session['cart'] as string[]).push('milk');
  delete writer.session['theme'];
  expect(writer.owner.reach(null)).toEqual({ kind: 'unwritable' });
  harness.isLogFull = false;
  const later = harness.begin(id);
  expect({ ...later.session }).toEqual(before);
  expect([writer.finish(), later.finish(), other.finish()]).toEqual(['unwritable', 'safe', 'safe']);
  expect(harness.committed(id)).toEqual(before);
});

test('full log: a running request has read the refused value: it is refused too, with its own changes', () => {
  const { harness, id, writer, other } = withFullLog();
  writer.session['count'] = 2;
  other.session['theme'] = other.session['count'];
  expect(writer.finish()).toBe('unwritable');
  harness.isLogFull = false;
  expect({ ...harness.begin(id).session }).toEqual(before);
  expect([other.finish(), harness.committed(id)]).toEqual(['unwritable', before]);
});

test('full log: a running request shares only unchanged attributes: it is served', () => {
  const { writer, other } = withFullLog();
  expect(other.session['cart']).toBe(writer.session['cart']);
  writer.session['count'] = 2;
  expect([writer.finish(), other.finish()]).toEqual(['unwritable', 'safe']);
});

test.each(['save', 'destroy'] as const)('full log: %s() rejects, and no success leaves', async (method) => {
  const { harness, id, writer } = withFullLog();
  writer.session['count'] = 2;
  await expect(writer.session[method]()).rejects.toMatchObject({ code: 'LIMPET_SESSION_LOG_FULL', status: 503 });
  harness.isLogFull = false;
  expect([writer.finish(), { ...harness.begin(id).session }]).toEqual(['unwritable', before]);
});

test.each(['regenerate', 'renew'] as const)('full log: %s(): the old session stays as it was', async (method) => {
  const { harness, id, writer } = withFullLog();
  writer.session['count'] = 2;
  await writer.session[method]();
  writer.session['user'] = 'ada';
  expect([writer.finish(), { ...harness.begin(id).session }]).toEqual(['unwritable', before]);
});

test.each([
  [2, 'safe'],
  [3, 'unknown'],
])('full log: after a save() of 2, the response comes with %i: %s', async (count, kind) => {
  const { harness, id, writer } = withFullLog();
  harness.isLogFull = false;
  writer.session['count'] = 2;
  await writer.session.save();
  harness.isLogFull = true;
  writer.session['count'] = count;
  expect(writer.owner.reach(Buffer.from('response'))).toMatchObject({ kind });
  expect(harness.begin(id).session['count']).toBe(2);
});

test('full log: a socket can change its session again after reload()', async () => {
  const { harness, id, writer } = withFullLog();
  writer.owner.reach(null);
  writer.session['count'] = 2;
  await expect(writer.session.save()).rejects.toThrow('--session-log');
  harness.isLogFull = false;
  expect(codeOf(() => Reflect.set(writer.session, 'count', 3))).toBe('LIMPET_SESSION_LOG_FULL');
  await writer.session.reload();
  writer.session['count'] = 4;
  await writer.session.save();
  expect(harness.committed(id)).toEqual({ ...before, count: 4 });
});

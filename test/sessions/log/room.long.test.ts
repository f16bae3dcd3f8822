import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { CommitInput } from '@limpet/core';
import {
  evictableMark,
  type IdempotencyDigests,
  idleTimeoutAttribute,
  type KeyName,
  type NodeId,
  nodeIdAt,
  type SessionId,
  sessionLimitsDefault,
} from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { bytesOfLogs, copyLogs, restingBytesMax } from '@limpet/session-log';
import { describe, expect, onTestFinished, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { LogMembers } from './members.ts';
import { begin, changeOf, engineOf, homeEngine, increment, nextRequest, read, started } from './requests.ts';

const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];
const bytesMax = 1024 ** 2;
const data = 'x'.repeat(2_000);
const evictable = { [idleTimeoutAttribute]: `${evictableMark}1209600000` };

const usageOf = (members: LogMembers) => {
  const [{ log } = {}] = members.living.values();
  if (log === undefined) throw new Error('no member lives');
  return log.room.usage;
};

/** One request that commits `input`, in a new session when `id` is a node. Its response is delivered. */
async function commit(members: LogMembers, at: SessionId | NodeId, input: CommitInput) {
  const isNew = members.living.has(at as NodeId);
  const [engine, request] = [
    isNew ? engineOf(members, at as NodeId) : homeEngine(members, at as SessionId),
    nextRequest(),
  ];
  const held = isNew ? engine.create(engine.mint(null), request) : await engine.open(at as SessionId, request);
  if (held === null) throw new Error('the session is gone');
  const { kind } = await engine.commit(held, request, input);
  engine.delivered(held, request);
  engine.close(held.id, request);
  return { id: held.id, kind };
}

/** Sessions at these nodes in turn, until they take this share of the budget. */
async function fill(members: LogMembers, share: number, values = {}): Promise<SessionId[]> {
  const { ring } = members.view;
  await waitUntil(() => [...members.living.values()].every(({ done }) => done === members.view));
  const ids: SessionId[] = [];
  while (bytesOfLogs(members.folder) < share * bytesMax)
    ids.push(await begin(members, ring[ids.length % ring.length] as NodeId, { n: 0, data, ...values }));
  return ids;
}

const freed = (members: LogMembers) =>
  waitUntil(() => readdirSync(members.folder).length === members.living.size, {
    what: 'the logs of the dead are gone',
  });

describe('a log with a budget', () => {
  test('frees the logs of dead workers at 70 %, within the budget, and takes writes again', async () => {
    const members = started([n1, n2, n3], { bytesMax });
    const ids = await fill(members, 0.7);
    let peak = 0;
    for (const killed of [[n1], [n2], [n1, n3], [n2], [n1, n2, n3], [n3]]) {
      for (const id of killed) members.kill(id);
      members.publish([n1, n2, n3].filter((id) => !killed.includes(id)));
      for (const id of killed) members.start(id);
      members.publish([n1, n2, n3]);
      for (const id of ids.slice(0, 20)) {
        await waitUntil(async () => (await increment(members, id)).kind === 'safe', { what: 'a write' });
        peak = Math.max(peak, bytesOfLogs(members.folder));
      }
    }
    await freed(members);
    expect(peak).toBeLessThan(bytesMax);
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(
      ids.map((_, at) => ({ n: at < 20 ? 6 : 0, data })),
    );
  });

  test('refuses new sessions first, then growth, and never a change of the same size or a sign-out', async () => {
    const members = started([n1], { bytesMax });
    const ids = await fill(members, 0.7);
    await waitUntil(async () => (await commit(members, n1, changeOf({ data }))).kind === 'unwritable', { every: 0 });
    expect(engineOf(members, n1).logStats.error).toContain('--session-log-bytes');
    const grown: string[] = [];
    for (const id of ids.slice(0, 60)) grown.push((await commit(members, id, changeOf({ more: data }))).kind);
    expect([grown[0], grown.at(-1)]).toEqual(['safe', 'unwritable']);
    const last = ids.at(-1) as SessionId;
    await waitUntil(async () => (await increment(members, last)).kind === 'safe', {
      what: 'a change of the same size',
    });
    for (const id of ids.slice(0, 100))
      expect((await commit(members, id, { ...changeOf({}), destroy: true })).kind).toBe('safe');
    await waitUntil(async () => (await commit(members, n1, changeOf({ data }))).kind === 'safe', { what: 'room' });
  });

  test('keeps the cause of a refusal when there is room again before the next report', async () => {
    const members = started([n1], { bytesMax });
    const ids = await fill(members, 0.7);
    await waitUntil(async () => (await commit(members, n1, changeOf({ data }))).kind === 'unwritable', { every: 0 });
    for (const id of ids.slice(0, 100)) await commit(members, id, { ...changeOf({}), destroy: true });
    await waitUntil(() => engineOf(members, n1).logStats.error === null, { what: 'room' });
    expect(engineOf(members, n1).logStats.whyRefused).toMatch(
      /^--session-log-bytes allows 1\.0 MB.* 75 % of the limit$/,
    );
  });

  test('names the cause when it refuses a large session, and has room for small ones', async () => {
    const members = started([n1], { bytesMax });
    await fill(members, 0.5);
    expect((await commit(members, n1, changeOf({ data: data.repeat(200) }))).kind).toBe('unwritable');
    expect(engineOf(members, n1).logStats).toMatchObject({
      error: null,
      whyRefused: expect.stringMatching(/--session-log-bytes allows 1\.0 MB.*; a write of 0\.4 MB does not fit$/),
    });
  });

  test('lets a request replace the session that it has ended, while new sessions are refused', async () => {
    const members = started([n1], { bytesMax });
    const [id] = (await fill(members, 0.7)) as [SessionId];
    await waitUntil(async () => (await commit(members, n1, changeOf({ data }))).kind === 'unwritable', { every: 0 });
    const [engine, request] = [engineOf(members, n1), nextRequest()];
    const ended = (await engine.open(id, request)) as SessionHandle;
    expect(engine.commit(ended, request, { ...changeOf({}), destroy: true })).toEqual({ kind: 'safe' });
    const create = () =>
      engine.commit(engine.create(engine.mint(id), request), request, changeOf({ data: data.repeat(4) }));
    expect([create(), create()]).toEqual([{ kind: 'safe' }, { kind: 'unwritable' }]);
  });

  test('stays within the budget when many small sessions of one segment grow', async () => {
    const members = started([n1], { bytesMax });
    const ids = await Promise.all(Array.from({ length: 32 }, () => begin(members, n1, { n: 0 })));
    const large = 'x'.repeat(21_000);
    for (const id of ids) await waitUntil(async () => (await commit(members, id, changeOf({ large }))).kind === 'safe');
    const { log } = members.living.get(n1) ?? {};
    for (const entry of ids.map((id) => log?.find(id))) expect(entry?.base).toBe(entry?.segment);
    expect(bytesOfLogs(members.folder)).toBeLessThan(bytesMax);
  });

  test('loads the logs of a killed cluster without a second copy, and an expired session stays ended', async () => {
    const killed = started([n1, n2], { bytesMax });
    const [expired, ...ids] = await fill(killed, 0.7);
    killed.advance(50_000);
    for (const id of ids) await increment(killed, id);
    for (const id of [n1, n2]) killed.kill(id);
    const members = new LogMembers({ bytesMax });
    onTestFinished(() => members.stop());
    members.advance(50_000);
    const filter = {
      idleMs: 40_000,
      deadlineMs: 5_000,
      nowMs: 1_000_050_000 + performance.now(),
      macKeys: null,
      bytesMax,
    };
    expect(await copyLogs(killed.folder, members.folder, filter)).toMatchObject({
      sessions: ids.length,
      expired: 1,
      error: null,
    });
    const linked = join(members.folder, 'linked-0');
    expect(readdirSync(linked).map((name) => statSync(join(linked, name)).nlink)).not.toContain(1);
    const before = bytesOfLogs(killed.folder);
    members.start(n1);
    members.publish([n1]);
    await freed(members);
    expect(await read(members, expired as SessionId)).toBeNull();
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(ids.map(() => ({ n: 1, data })));
    expect(bytesOfLogs(killed.folder)).toBe(before);
  });
});

describe('a stored response', () => {
  const answer = new Uint8Array(40_000);

  test('takes no room once it is delivered, whatever the pages add up to', async () => {
    const members = started([n1], { bytesMax });
    const kinds = new Set<string>();
    for (let visits = 0; visits < 300; visits += 1) {
      kinds.add((await commit(members, n1, { ...changeOf({ token: 'secret' }), answer })).kind);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(kinds).toEqual(new Set(['safe']));
    members.advance(11_000);
    const restingBytes = engineOf(members, n1).count().bytes + 300 * restingBytesMax;
    expect(usageOf(members).liveBytes).toBeLessThan(restingBytes);
    await waitUntil(() => bytesOfLogs(members.folder) < restingBytes + 24 * 1024, { what: 'the files are as small' });
  });

  test('is kept for the life of its Idempotency-Key, and then freed', async () => {
    const members = started([n1], { bytesMax });
    const keyed: IdempotencyDigests = { key: 'key' as KeyName, print: 'print' };
    const { id } = await commit(members, n1, { ...changeOf({ [idleTimeoutAttribute]: '250000' }), answer, keyed });
    members.kill(n1);
    members.start(n1);
    members.publish([n1]);
    await freed(members);
    expect((await engineOf(members, n1).findRequest(id, nextRequest(), keyed.key)).kept?.response).toHaveLength(
      answer.length,
    );
    expect(usageOf(members).liveBytes).toBeGreaterThan(answer.length);
    members.advance(members.keyLifeMs + 62_000);
    await waitUntil(() => usageOf(members).liveBytes < restingBytesMax, { what: 'the response is freed' });
    expect(await read(members, id)).not.toBeNull();
  });
});

const areThere = async (members: LogMembers, ids: readonly SessionId[]) =>
  (await Promise.all(ids.map((id) => read(members, id)))).map((found) => found !== null);

describe('sessions without a lifetime', () => {
  test('make room at --node-sessions: first those that never came back, then the longest unused, and no other', async () => {
    const members = started([n1], { limits: { ...sessionLimitsDefault, nodeSessions: 4 } });
    const timed = await begin(members, n1, { n: 0 });
    const [first, second] = [await begin(members, n1, evictable), await begin(members, n1, evictable)];
    for (const id of [second, first]) {
      members.advance(1_000);
      await read(members, id);
    }
    members.advance(1_000);
    const crawled: SessionId[] = [];
    for (let visits = 0; visits < 50; visits += 1) crawled.push(await begin(members, n1, evictable));
    expect(await areThere(members, crawled)).toEqual(crawled.map((_, at) => at === 49));
    await begin(members, n1, { n: 0 });
    expect(await areThere(members, [timed, first, second])).toEqual([true, true, false]);
    for (let left = 2; left > 0; left -= 1) await begin(members, n1, { n: 0 });
    expect((await commit(members, n1, changeOf(evictable))).kind).toBe('full');
    expect(engineOf(members, n1).logStats.evicted).toBe(52);
  });

  test('lose no more than one for each new session after a takeover, and none that has come back', async () => {
    const members = started([n1, n2], { limits: { ...sessionLimitsDefault, nodeSessions: 6 } });
    await fill(members, 0);
    const users = await Promise.all(
      [n1, n1, n1, n1, n1, n2, n2, n2, n2, n2].map((at) => begin(members, at, evictable)),
    );
    await areThere(members, users);
    for (const at of [n1, n2]) await begin(members, at, evictable);
    members.kill(n1);
    members.publish([n2]);
    await freed(members);
    for (let visits = 0; visits < 20; visits += 1) await begin(members, n2, evictable);
    expect(await areThere(members, users)).not.toContain(false);
  });

  test('make room in the budget, also after a takeover, and none comes back after a crash', async () => {
    const members = started([n1, n2], { bytesMax });
    const [user, ...crawled] = await fill(members, 0.7, evictable);
    await increment(members, user as SessionId);
    for (const id of [n1, n2]) members.kill(id);
    members.start(n3);
    members.publish([n3]);
    await freed(members);
    for (let visits = 0; visits < 1_000; visits += 1) await begin(members, n3, { data, ...evictable });
    expect(bytesOfLogs(members.folder)).toBeLessThan(bytesMax);
    members.kill(n3);
    members.start(n1);
    members.publish([n1]);
    expect(await areThere(members, crawled)).not.toContain(true);
    expect(await read(members, user as SessionId)).toMatchObject({ n: 1 });
  });

  test('leave no tombstone for 14 days in a crowded log', async () => {
    const members = started([n1], { bytesMax });
    const ids = await fill(members, 0.7, evictable);
    for (const id of ids.slice(0, 10)) await commit(members, id, { ...changeOf({}), destroy: true });
    const { log } = members.living.get(n1) ?? {};
    expect(log?.size).toBe(ids.length);
    members.advance(62_000);
    await waitUntil(() => log?.size === ids.length - 10, { what: 'the tombstones are dropped' });
  });
});

import { fstatSync, rmSync } from 'node:fs';
import { serialize } from 'node:v8';
import { emptyInput, endedMarginMs, type RequestId, type SessionId, touchGraceMs, type View } from '@limpet/core';
import { randomRequestId, type SessionHandle } from '@limpet/session';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { keyOfId } from '../files/entries.ts';
import { type LogFiles, nodeFiles } from '../files/log-files.ts';
import { SessionLog } from '../files/session-log.ts';
import { cachedPerTurn, tidyEveryMs, turnMs } from './background-limits.ts';

import { type EngineWorker, lifetimes, ring, startWorkers, view } from './workers.test-suite.ts';

test('ends a turn early when another log reads slowly, and reads for longer after a late turn', () => {
  const [writer, follower] = startWorkers();
  for (let made = 0; made < 2_000; made += 1) writer.request(null, 200);
  const read = (afterMs: number) => follower.turn(afterMs, () => follower.log.size);
  follower.readingMs = 2;
  expect(read(turnMs)).toBeLessThan(100);
  expect(read(1)).toBeLessThan(100);
  expect(read(100)).toBeGreaterThan(500);
});

test('leaves its notes to a slower worker, although no session in its log is in use', async () => {
  const [asking, slow] = startWorkers();
  // So large that an idle log with one such note is worth compacting.
  const value = serialize('x'.repeat(20_000));
  let ended = 0;
  for (let round = 1; round <= 3; round += 1) {
    void asking.engine.endAll('value', value).then(() => {
      ended += 1;
    });
    for (const worker of [asking, asking, asking, slow, slow, asking, asking]) {
      worker.turn(tidyEveryMs / 2);
      await new Promise(setImmediate);
    }
    expect(ended).toBe(round);
  }
});

test('waits beyond the deadline for a member that is still ending sessions', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const [asking, searching] = startWorkers();
  const [sessions, value] = [500, serialize('ann')];
  const change = { set: new Map([['value', value]]), remove: [] };
  for (const session of searching.fillCache(sessions)) {
    const request = randomRequestId();
    const handle = searching.engine.open(session.id, request) as SessionHandle;
    searching.engine.commit(handle, request, { ...emptyInput, change });
    searching.engine.close(session.id, request);
  }
  const ending = asking.engine.endAll('value', value);
  // The search takes five deadlines.
  const [{ survey }, stepMs] = [searching.engine, lifetimes.deadlineMs / 100];
  const { record } = survey;
  vi.spyOn(survey, 'record').mockImplementation((id) => {
    searching.nowMs += stepMs;
    asking.turn(stepMs);
    vi.advanceTimersByTime(stepMs);
    return record(id);
  });
  const settled = vi.fn();
  ending.then(settled, settled);
  for (searching.turn(); settled.mock.calls.length === 0; asking.turn()) await new Promise(setImmediate);
  expect(settled).toHaveBeenCalledWith(sessions);
  expect(survey.record).toHaveBeenCalledTimes(sessions);
});

test('reads little more than its amount of a long backlog in one turn', () => {
  const [writer, follower] = startWorkers();
  for (let made = 0; made < 1_000; made += 1) writer.request(null, 1_000);
  expect(follower.turn(turnMs, () => follower.log.size)).toBeLessThan(256);
});

test('ends a turn early when compaction is slow', () => {
  const rewritten = (readingMs: number): number => {
    const [worker] = startWorkers();
    const [{ id }] = worker.fillCache(500) as [SessionHandle];
    const grown = () => worker.turn(turnMs, () => worker.log.sizes.log);
    worker.readingMs = readingMs;
    for (;;) {
      worker.request(id, 4_000);
      const bytes = grown();
      if (bytes > 0) return bytes;
    }
  };
  expect(rewritten(2)).toBeLessThan(rewritten(0) / 4);
});

test('logs the uses of many cached sessions one slice in each turn', () => {
  const [worker, buddy] = startWorkers();
  const ids = worker.fillCache(3 * cachedPerTurn).map(({ id }) => id);
  const usedAt = worker.nowMs + 1;
  worker.nowMs = usedAt;
  for (const id of ids) worker.request(id, null);
  const logged = () => {
    while (!buddy.log.readOthers(1024 ** 2).isAtEnd);
    return ids.filter((id) => buddy.log.find(id)?.touchedAt === usedAt).length;
  };
  const slices = [5_000, 1, 1, 1].map((afterMs) => worker.turn(afterMs, logged));
  expect(slices).toEqual([cachedPerTurn, cachedPerTurn, cachedPerTurn, 0]);
});

test('evicts many idle sessions one slice in each turn', () => {
  const [worker] = startWorkers();
  const sessions = worker.fillCache(2.5 * cachedPerTurn);
  const evicted = () => sessions.filter((held) => worker.engine.survey.record(held.id) !== held).length;
  const slices = [30_000, 30_000, 1, 1].map((afterMs) => worker.turn(afterMs, evicted));
  expect(slices).toEqual([0, cachedPerTurn, cachedPerTurn, cachedPerTurn / 2]);
});

test('only reads the logs in a turn that directly follows another', () => {
  const [worker, other] = startWorkers();
  const sessions = worker.fillCache(2 * cachedPerTurn + 1);
  const evicted = () => sessions.filter((held) => worker.engine.survey.record(held.id) !== held).length;
  expect([30_000, 30_000].map((afterMs) => worker.turn(afterMs, evicted))).toEqual([0, cachedPerTurn]);
  const { id } = other.request(null, 10);
  expect(worker.turn(0, evicted)).toBe(0);
  expect(worker.log.find(id)).not.toBeNull();
  expect(worker.turn(1, evicted)).toBe(cachedPerTurn);
});

test('admits no more new sessions to the cache when turns follow each other closely', () => {
  const [worker] = startWorkers();
  const sessions = Array.from({ length: 10 * (turnMs - 1) }, (_, at) => {
    if (at % 10 === 0) worker.turn(1);
    return worker.request(null, 10);
  });
  expect(sessions.filter((held) => worker.engine.survey.record(held.id) === held).length).toBe(50);
});

test('caches only the sessions that are used again while a flood of new ones lasts', () => {
  const [worker] = startWorkers();
  const isCached = (held: SessionHandle) => worker.engine.survey.record(held.id) === held;
  const create = (count: number) => {
    worker.turn();
    return Array.from({ length: count }, () => worker.request(null, 10));
  };
  create(100);
  const flood = create(100);
  expect(flood.filter(isCached).length).toBe(0);
  const returned = flood.slice(0, 10).map(({ id }) => worker.request(id, null));
  expect(returned.filter(isCached).length).toBe(10);
  expect([create(10), create(10)].map((created) => created.filter(isCached).length)).toEqual([0, 10]);
});

describe('the workers of a quiet site', () => {
  /** Lets the time pass, and then takes as many turns as a backlog of a few thousand entries needs. */
  function pass(workers: readonly EngineWorker[], ms: number): void {
    for (const worker of workers) worker.nowMs += ms;
    for (let left = 100; left > 0; left -= 1) for (const worker of workers) worker.turn(1);
  }

  function startWith(sessions: number) {
    const [primary, buddy] = startWorkers();
    const ids = Array.from({ length: sessions }, () => primary.request(null, 10).id);
    pass([primary, buddy], 1_000);
    return { primary, buddy, ids, both: [primary, buddy] };
  }

  test('count new sessions, and then look at none, however many they have and whatever users do', () => {
    const { primary, buddy, ids, both } = startWith(3_000);
    expect([primary.engine.count().primary, buddy.engine.count().buddy]).toEqual([3_000, 3_000]);
    const looks = both.map(({ log }) => vi.spyOn(log.agenda, 'schedule'));
    const wakes = both.map((worker) => worker.wakes);
    for (const [at, id] of ids.slice(0, 10).entries()) {
      primary.request(id, at % 2 === 0 ? null : 10);
      pass(both, 60_000);
    }
    expect(looks.map(({ mock }) => mock.calls.length).every((count) => count <= 3 * 5)).toBe(true);
    expect(both.map((worker) => worker.wakes)).toEqual(wakes);
  });

  test('stop counting a session within a second of its expiry, keep one that was used, and forget the others', () => {
    const { primary, buddy, ids, both } = startWith(2_000);
    const counts = () => [primary.engine.count().primary, buddy.engine.count().buddy];
    pass(both, lifetimes.idleMs / 2);
    primary.request(ids[1_500] as SessionId, null);
    pass(both, lifetimes.idleMs / 2 + 2 * touchGraceMs(lifetimes) - 2_000);
    expect(counts()).toEqual([2_000, 2_000]);
    pass(both, 2_000);
    expect(counts()).toEqual([1, 1]);
    pass(both, endedMarginMs + 1_000);
    expect(both.map(({ log }) => log.size)).toEqual([1, 1]);
  });

  test('keep the idle limit of a session whose primary is killed without a turn since its last uses', () => {
    const { primary, buddy, ids } = startWith(2);
    const graceMs = touchGraceMs(lifetimes);
    for (const afterMs of [lifetimes.idleMs / 2, graceMs]) {
      primary.nowMs += afterMs;
      for (const id of ids) primary.request(id, null);
    }
    buddy.nowMs = primary.nowMs + lifetimes.idleMs;
    buddy.engine.enter({ ...view, number: 2, ring: [ring[1]], members: { [ring[1]]: view.members[ring[1]] } } as View);
    expect(buddy.request(ids[0] as SessionId, null).id).toBe(ids[0]);
    buddy.nowMs += graceMs + 1;
    expect(buddy.engine.open(ids[1] as SessionId, 'f'.repeat(32) as RequestId)).toBeNull();
  });

  test('stop counting a session whose end they have missed, once its records are gone', () => {
    const { primary, buddy, ids, both } = startWith(2);
    const [ended, busy] = ids as [SessionId, SessionId];
    primary.log.forget(keyOfId(ended));
    // Compaction now drops the session without a tombstone.
    for (let left = 400; left > 0; left -= 1) primary.request(busy, 4_000);
    pass([primary], 1_000);
    pass(both, 2_000);
    expect([buddy.engine.count().buddy, buddy.log.size]).toEqual([1, 1]);
  });

  test('wake the cluster when one needs a reply from another', async () => {
    const { primary, both } = startWith(0);
    const { wakes } = primary;
    const ending = primary.engine.endAll('value', serialize('a user'));
    expect(primary.wakes).toBeGreaterThan(wakes);
    pass(both, 0);
    await new Promise(setImmediate);
    pass(both, 0);
    expect(await ending).toBe(0);
  });

  test('rewrite a session for the requests that it remembers only if they are many, or the log is half full', () => {
    const [worker] = startWorkers(nodeFiles, 4 * 1024 ** 2);
    const [few, many] = [3, 10].map((requests) => {
      const { id } = worker.request(null, 10);
      for (let left = requests - 1; left > 0; left -= 1) worker.request(id, 10);
      return id;
    });
    const areRewritten = () => [few, many].map((id) => worker.log.find(id as SessionId)?.askedUntil === 0);
    pass([worker], 120_000);
    expect(areRewritten()).toEqual([false, true]);
    for (let left = 110; left > 0; left -= 1) worker.request(null, 20_000);
    pass([worker], 1_000);
    expect(areRewritten()).toEqual([true, true]);
  });

  test('cache as many sessions a second without turns as with them', () => {
    const [worker] = startWorkers();
    const sessions = Array.from({ length: 500 }, () => {
      worker.nowMs += 2;
      return worker.request(null, 10);
    });
    expect(sessions.filter((held) => worker.engine.survey.record(held.id) === held).length).toBe(500);
  });
});

describe('workers that share a small budget', () => {
  const bytesMax = 4 * 1024 ** 2;
  const visit = (worker: EngineWorker): SessionId => worker.request(null, 4_000, { isEvictable: true }).id;
  const signIn = (worker: EngineWorker): SessionId => worker.request(visit(worker), null).id;
  const countEnded = ({ log }: EngineWorker, ids: readonly SessionId[]): number =>
    ids.filter((id) => log.find(id)?.isDeleted !== false).length;

  /** Makes sessions at one worker until all take this share of the budget. Both workers have a turn after each. */
  function fill(workers: readonly EngineWorker[], share: number, make: () => SessionId): readonly SessionId[] {
    const ids: SessionId[] = [];
    while (workers.every(({ log }) => log.room.usage.liveBytes < share * bytesMax)) {
      ids.push(make());
      for (const worker of workers) worker.turn();
    }
    return ids;
  }

  test('evict the crawlers of one worker for the new sessions of another, whose users and visitors stay', () => {
    const [crawled, visited] = startWorkers(nodeFiles, bytesMax);
    const users = fill([crawled, visited], 0.1, () => signIn(visited));
    fill([crawled, visited], 0.745, () => visit(crawled));
    const visitors = Array.from({ length: 100 }, () => {
      for (const worker of [crawled, visited]) worker.turn();
      return visit(visited);
    });
    expect(countEnded(visited, [...users, ...visitors])).toBe(0);
    crawled.turn();
    expect(crawled.log.room.usage.liveBytes / bytesMax).toBeCloseTo(0.75, 2);
  });

  test('evict no user for the first new sessions of another worker, and the longest unused one for their own', () => {
    const [full, other] = startWorkers(nodeFiles, bytesMax);
    const users = fill([full, other], 0.745, () => signIn(full));
    for (let left = 10; left > 0; left -= 1) other.request(null, 4_000);
    full.turn();
    expect([full.log.own.unreturned, other.log.evictableElsewhere[0]?.unreturned, countEnded(full, users)]).toEqual([
      0, 0, 0,
    ]);
    visit(full);
    expect(countEnded(full, users.slice(0, 1))).toBe(1);
  });

  test('evict the longest unused users for a worker that has no session to evict, so that it refuses none', () => {
    const [full, other] = startWorkers(nodeFiles, bytesMax);
    const users = fill([full, other], 0.745, () => signIn(full));
    for (let left = 100; left > 0; left -= 1) {
      other.request(null, 4_000);
      for (const worker of [full, other]) worker.turn(tidyEveryMs);
    }
    expect([countEnded(full, users.slice(0, 30)), countEnded(full, users.slice(100))]).toEqual([30, 0]);
  });

  test('evict the sessions that never came back by their age, whether they are provisional or have no lifetime', () => {
    const workers = startWorkers(nodeFiles, bytesMax).slice(0, 2) as [EngineWorker, EngineWorker];
    const [worker] = workers;
    const crawl = (): SessionId => worker.request(null, 4_000, { isProvisional: true }).id;
    const kept = [signIn(worker), worker.request(crawl(), null).id];
    let created = 0;
    const crawled = fill(workers, 0.749, () => (created++ % 2 === 0 ? crawl() : visit(worker)));
    for (let left = 100; left > 0; left -= 1) crawl();
    expect([kept, crawled.slice(0, 90), crawled.slice(110)].map((ids) => countEnded(worker, ids))).toEqual([0, 90, 0]);
  });

  test('evict no user while they are behind in reading the other logs', () => {
    const [writer, follower] = startWorkers(nodeFiles, bytesMax);
    const users = fill([writer, follower], 0.7, () => signIn(follower));
    const [changed] = fill([writer, follower], 0.76, () => writer.request(null, 4_000).id) as [SessionId];
    // More than one turn reads.
    for (let left = 80; left > 0; left -= 1) writer.request(changed, 4_000);
    follower.turn(tidyEveryMs);
    visit(follower);
    expect(countEnded(follower, users)).toBe(0);
    follower.turn(tidyEveryMs);
    visit(follower);
    expect(countEnded(follower, users)).toBeGreaterThan(0);
  });

  test('read more in a turn while room is short, to keep up with compaction', () => {
    const [writer, follower] = startWorkers(nodeFiles, bytesMax);
    const ids = fill([writer, follower], 0.7, () => visit(writer));
    const versionOf = ({ log }: EngineWorker) => log.find(ids[0] as SessionId)?.version;
    for (let turns = 0; turns < 2; turns += 1) {
      for (let left = 100; left > 0; left -= 1) writer.request(ids[0] as SessionId, 4_000);
      follower.turn(tidyEveryMs);
    }
    expect(versionOf(follower)).toBe(versionOf(writer));
  });
});

test('evicts no session while deleted files are being restored', () => {
  let freeBytes = 2 ** 30;
  const statfsSync = () => ({ bsize: 1, blocks: 2 ** 30, bavail: freeBytes });
  const [worker, buddy, folder] = startWorkers({ ...nodeFiles, statfsSync });
  const ids = Array.from({ length: 100 }, () => worker.request(null, 1_000, { isEvictable: true }).id);
  buddy.turn();
  rmSync(folder, { recursive: true });
  // The file system has room for a part of the sessions, beside the deleted files.
  freeBytes = 50_000;
  worker.turn();
  worker.request(null, 1_000, { verdict: expect.objectContaining({ kind: 'unwritable' }) });
  expect(ids.filter((id) => worker.log.find(id)?.isDeleted !== false)).toEqual([]);
});

/** A file system of this size, in which a file takes room for as long as it is open, with or without a name. */
function smallFileSystem(totalBytes: number): LogFiles {
  const open = new Set<number>();
  const closeSync = (file: number): void => {
    open.delete(file);
    nodeFiles.closeSync(file);
  };
  return {
    ...nodeFiles,
    openSync(...given) {
      const file = nodeFiles.openSync(...given);
      open.add(file);
      return file;
    },
    closeSync,
    close: closeSync,
    statfsSync() {
      const sizes = new Map([...open].map((file) => fstatSync(file)).map(({ ino, size }) => [ino, size]));
      return {
        bsize: 1,
        blocks: totalBytes,
        bavail: [...sizes.values()].reduce((left, size) => left - size, totalBytes),
      };
    },
  };
}

test('restores a deleted log that is larger than the free room in a few turns, while its buddy has it open', () => {
  const [worker, buddy, folder] = startWorkers(smallFileSystem(1_000_000));
  const ids = Array.from({ length: 120 }, () => worker.request(null, 5_000).id);
  while (buddy.log.size < ids.length) buddy.turn();
  rmSync(folder, { recursive: true });
  const restoredAfter = (turns: number): number => {
    for (let left = turns; left > 0; left -= 1) for (const each of [buddy, worker]) each.turn();
    const reader = new SessionLog({ folder, name: 'reader' });
    reader.readOthers(Number.MAX_SAFE_INTEGER);
    const found = ids.filter((id) => reader.load(id) !== null).length;
    reader.close();
    return found;
  };
  expect(restoredAfter(1)).toBeLessThan(ids.length);
  expect(restoredAfter(4)).toBe(ids.length);
});

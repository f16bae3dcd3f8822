import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { SessionId } from '@limpet/core';
import { createClient } from '@redis/client';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { hasProgram, startRedis, type TestServer } from '../../testing/server.ts';
import { startSlowLink } from '../../testing/slow-link.ts';
import { describeEngine, nextRequest } from '../engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  lifetimes,
  openNode,
  read,
  until,
  valuesOf,
  write,
} from '../repository/repository-harness.test-suite.ts';
import type { RepositoryEngine, RepositoryEngineOptions } from '../stores.ts';

describe.skipIf(!hasProgram('redis-server'))('redis', () => {
  let redis: TestServer;
  /** An ordinary client: the operator's. */
  const operator = async (...words: string[]): Promise<unknown> => {
    const client = createClient({ socket: { host: '127.0.0.1', port: redis.port } });
    client.on('error', () => {});
    await client.connect();
    try {
      return await client.sendCommand(words);
    } finally {
      client.destroy();
    }
  };
  const opened: RepositoryEngine[] = [];
  const openAnother = async (options: Partial<RepositoryEngineOptions> = {}): Promise<RepositoryEngine> => {
    const engine = await openNode(`redis://127.0.0.1:${redis.port}`, options);
    opened.push(engine);
    return engine;
  };
  beforeAll(async () => {
    redis = await startRedis();
  });
  afterEach(async () => {
    for (const engine of opened.splice(0)) await engine.stop();
  });
  afterAll(() => redis.stop());

  describeEngine('redis', async () => {
    let offset = 0;
    const engine = await openAnother({ now: () => Date.now() + offset });
    return {
      ...{ engine, ...lifetimes },
      advance: (ms) => {
        offset += ms;
      },
      stop: () => {},
    };
  });

  /** As an operator would write it. */
  const moduleOf = (library: 'ioredis' | 'redis'): string => {
    const file = join(redis.folder, `${library}.mjs`);
    const options = `{ socket: { port: ${redis.port} } }`;
    const text =
      library === 'redis'
        ? `import { createClient } from '${import.meta.resolve(library)}';\nexport default () => createClient(${options});\n`
        : `import { Redis } from '${import.meta.resolve(library)}';\nexport default new Redis(${redis.port});\n`;
    writeFileSync(file, text);
    return file;
  };

  test.each(['ioredis', 'redis'] as const)(
    "shows two nodes each other's writes at once through the app's own client: %s",
    async (library) => {
      const file = moduleOf(library);
      const a = await openNode(file);
      opened.push(a);
      const b = await openAnother();
      const id = await begin(b, { n: 1 });
      for (let n = 2; n < 20; n += 1) {
        expect(await write(b, id, { n })).toBe('safe');
        expect(await read(a, id)).toEqual({ n });
      }
      expect(await write(a, id, {}, { destroy: true })).toBe('safe');
      await until(async () => (await read(b, id)) === null, 'the news of the end');
    },
  );

  test("brings no ended session back after a restart through the app's own client, by a read or by a late write", async () => {
    const a = await openNode(moduleOf('redis'));
    opened.push(a);
    const b = await openAnother();
    const [idle, running] = [await begin(a, { n: 1 }), await begin(a, { n: 1 })];
    const request = nextRequest();
    const held = await a.open(running, request);
    for (const id of [idle, running]) expect(await write(b, id, {}, { destroy: true })).toBe('safe');
    await redis.restart();
    expect(await read(a, idle)).toBeNull();
    expect(held && (await a.commit(held, request, inputOf({ n: 2 })))).toEqual({ kind: 'gone' });
    a.close(running, request);
    expect([await read(a, running), await read(b, running), await read(b, idle)]).toEqual([null, null, null]);
  });

  test("reconnects the app's own client after it has given up", async () => {
    const file = join(redis.folder, 'giving-up.mjs');
    const options = `{ socket: { port: ${redis.port}, reconnectStrategy: false } }`;
    writeFileSync(
      file,
      `import { createClient } from '${import.meta.resolve('redis')}';\nexport default () => createClient(${options});\n`,
    );
    const a = await openNode(file);
    opened.push(a);
    const id = await begin(a, { n: 1 });
    await operator('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes');
    expect(await read(a, id)).toEqual({ n: 1 });
  });

  describe('two nodes', () => {
    let a: RepositoryEngine;
    let b: RepositoryEngine;
    beforeEach(async () => {
      [a, b] = [await openAnother(), await openAnother()];
    });

    /** On a busy machine the usual lease runs out between two steps of a test. */
    const longLease = { leaseMs: 3_600_000 };
    const untilCached = (node: RepositoryEngine, id: SessionId): Promise<void> =>
      until(async () => {
        const request = nextRequest();
        const found = node.open(id, request);
        await found;
        node.close(id, request);
        return !(found instanceof Promise);
      }, 'a read from the cache');

    test('ask Redis once for repeated reads, and again only after the other has written', async () => {
      const id = await begin(a, { n: 1 });
      [a, b] = [await openAnother(longLease), await openAnother(longLease)];
      for (const node of [a, b]) await untilCached(node, id);
      const loads = async () => /cmdstat_pttl:calls=(\d+)/.exec(String(await operator('INFO', 'commandstats')))?.[1];
      expect(await read(b, id)).toEqual({ n: 1 });
      const before = await loads();
      for (let time = 0; time < 50; time += 1) expect(await read(b, id)).toEqual({ n: 1 });
      expect(await loads()).toBe(before);
      expect(await write(a, id, { n: 2 })).toBe('safe');
      await until(async () => ((await read(b, id)) as { n: number }).n === 2, 'the other node to see it');
      expect(Number(await loads())).toBe(Number(before) + 1);
    });

    test('read a doubted session afresh while the news of a write is still under way', async () => {
      const link = await startSlowLink(redis.port, 50);
      try {
        const far = await openNode(`redis://127.0.0.1:${link.port}`, longLease);
        opened.push(far);
        const id = await begin(a, { n: 1 });
        await untilCached(far, id);
        expect(await write(a, id, { n: 2 })).toBe('safe');
        expect(await read(far, id)).toEqual({ n: 1 });
        far.doubt(id);
        expect(await read(far, id)).toEqual({ n: 2 });
        // This node's write, based on its cached version, is in flight when another node writes.
        const own = write(far, id, { m: 1 });
        expect(await write(a, id, { n: 3 })).toBe('safe');
        far.doubt(id);
        expect(await read(far, id)).toEqual({ n: 3, m: 1 });
        expect(await own).toBe('safe');
      } finally {
        link.stop();
      }
    });

    test('keep both of their simultaneous changes to different attributes', async () => {
      const id = await begin(a, { n: 1, m: 1 });
      const [one, two] = [nextRequest(), nextRequest()];
      const [atA, atB] = [await a.open(id, one), await b.open(id, two)];
      if (atA === null || atB === null) throw new Error('not there');
      const verdicts = await Promise.all([
        a.commit(atA, one, inputOf({ n: 2 })),
        b.commit(atB, two, inputOf({ m: 2 })),
      ]);
      expect(verdicts).toEqual([{ kind: 'safe' }, { kind: 'safe' }]);
      expect(await read(await openAnother(), id)).toEqual({ n: 2, m: 2 });
    });

    test('tell the loser of simultaneous changes to one attribute that it was overtaken, and show the winner', async () => {
      const id = await begin(a, { n: 1, m: 1 });
      const [one, two] = [nextRequest(), nextRequest()];
      const [atA, atB] = [await a.open(id, one), await b.open(id, two)];
      if (atA === null || atB === null) throw new Error('not there');
      expect(await a.commit(atA, one, inputOf({ n: 2 }))).toEqual({ kind: 'safe' });
      // Whether or not the invalidation has arrived, the version in Redis decides.
      expect(await b.commit(atB, two, inputOf({ n: 3, m: 3 }))).toEqual({ kind: 'overtaken' });
      expect(valuesOf(atB)).toEqual({ n: 2, m: 1 });
      expect(await read(await openAnother(), id)).toEqual({ n: 2, m: 1 });
    });

    test('also fail a running request whose change was in an overtaken commit', async () => {
      const id = await begin(a, { n: 1, m: 1 });
      const [one, two, carried] = [nextRequest(), nextRequest(), nextRequest()];
      const [atA, atB] = [await a.open(id, one), await b.open(id, two), await b.open(id, carried)];
      if (atA === null || atB === null) throw new Error('not there');
      await a.commit(atA, one, inputOf({ n: 2 }));
      await b.commit(atB, two, inputOf({ n: 3, m: 3 }, { carries: [{ request: carried, keyed: null }] }));
      expect(await b.safe(atB, carried)).toEqual({ kind: 'overtaken' });
    });

    test('both end a session at a sign-out, also for a running request', async () => {
      const id = await begin(a, { n: 1 });
      const running = nextRequest();
      const atB = await b.open(id, running);
      if (atB === null) throw new Error('not there');
      expect(await write(a, id, {}, { destroy: true })).toBe('safe');
      expect(await b.commit(atB, running, inputOf({ n: 2 }))).toEqual({ kind: 'gone' });
      expect(await read(b, id)).toBeNull();
    });

    test('end exactly the sessions with the given value at a sign-out everywhere', async () => {
      const at = await begin(b, { user: 'one' });
      const ids = [await begin(a, { user: 'one' }), at, await begin(b, { user: 'two' })];
      const { set } = inputOf({ user: 'one' }).change;
      expect(await a.endAll('user', (value) => Buffer.compare(value, set.get('user') ?? value) === 0)).toBe(2);
      await until(async () => (await read(b, at)) === null, 'the other node to see it');
      expect(await Promise.all(ids.map((id) => read(a, id)))).toEqual([null, null, { user: 'two' }]);
    });

    test('let a key expire exactly at the idle limit, which each use moves, and never past the absolute limit', async () => {
      const c = await openAnother({ idleMs: 1_500, absoluteMs: 4_000 });
      await operator('FLUSHALL');
      const id = await begin(c, { n: 1 });
      const [key = ''] = (await operator('KEYS', 'limpet:{*')) as string[];
      expect(key).not.toContain(id);
      const endsAt = async () => Number(await operator('PEXPIRETIME', key));
      const [record] = c.ids().map((one) => c.record(one));
      expect(await endsAt()).toBe((record?.touchedAt ?? 0) + 1_500);
      const used = async () => {
        const request = nextRequest();
        const held = await c.open(id, request);
        if (held !== null) c.touch(held);
        c.close(id, request);
        return held !== null;
      };
      const ends: number[] = [];
      while (await used()) {
        ends.push(await endsAt());
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
      expect(Math.max(...ends)).toBe(record?.expiresAt);
      await until(async () => (await operator('EXISTS', key)) === 0, 'the key to expire');
    });
  });

  describe('a node with trouble at Redis', () => {
    test('makes each addition once although its connection is cut again and again', async () => {
      const a = await openAnother();
      const id = await begin(a, { n: 0 });
      for (let made = 0; made < 200;) {
        const request = nextRequest();
        // The disconnect may hit a read, a write, or the time between them.
        const cut = made % 10 === 0 ? operator('CLIENT', 'KILL', 'TYPE', 'normal', 'SKIPME', 'yes') : null;
        const held = await Promise.resolve(a.open(id, request)).catch(() => null);
        if (held !== null) {
          const { n } = valuesOf(held) as { n: number };
          expect(n).toBe(made);
          expect(await a.commit(held, request, inputOf({ n: n + 1 }))).toEqual({ kind: 'safe' });
          made += 1;
        }
        a.close(id, request);
        await cut;
      }
      expect(await read(await openAnother(), id)).toEqual({ n: 200 });
    });

    test('counts a write as done if its reply was lost and another node has built on it', async () => {
      const [a, b] = [await openAnother(), await openAnother()];
      const link = await startSlowLink(redis.port, 300);
      try {
        const far = await openNode(`redis://127.0.0.1:${link.port}`);
        opened.push(far);
        const id = await begin(a, { n: 1 });
        expect(await read(far, id)).toEqual({ n: 1 });
        const written = write(far, id, { n: 2 });
        await until(async () => ((await read(b, id)) as { n: number }).n === 2, 'the write');
        expect(await write(b, id, { m: 1 })).toBe('safe');
        link.cut();
        expect(await written).toBe('safe');
        expect([await read(far, id), await read(b, id)]).toEqual([
          { n: 2, m: 1 },
          { n: 2, m: 1 },
        ]);
      } finally {
        link.stop();
      }
    });

    test('refuses within a second while Redis is stopped, and the pending write is there afterwards', async () => {
      const a = await openAnother({ timeoutMs: 800 });
      const id = await begin(a, { n: 1 });
      const request = nextRequest();
      const held = await a.open(id, request);
      if (held === null) throw new Error('not there');
      redis.signal('SIGSTOP');
      expect(await a.commit(held, request, inputOf({ n: 2 }))).toEqual({ kind: 'unknown', why: 'deadline' });
      // A synchronous throw instead of a rejection would crash the worker.
      await expect(a.open(id, nextRequest())).rejects.toThrow('does not respond');
      expect(a.errorCounters).toEqual({ refused: 2, restored: 0, lost: 0 });
      redis.signal('SIGCONT');
      await until(
        () =>
          read(a, id).then(
            (values) => (values as { n: number }).n === 2,
            () => false,
          ),
        'Redis to go on',
      );
      expect(await read(await openAnother(), id)).toEqual({ n: 2 });
    });

    test('serves old and new sessions with serve-from-memory while Redis is stopped, and writes them afterwards', async () => {
      const a = await openAnother({ failureMode: 'serve-from-memory', timeoutMs: 800 });
      const id = await begin(a, { n: 1 });
      redis.signal('SIGSTOP');
      expect(await write(a, id, { n: 2 })).toBe('safe');
      // Only the first write waits for Redis: no timeout can end the wait of the others.
      vi.useFakeTimers({ toFake: ['setTimeout'] });
      onTestFinished(() => void vi.useRealTimers());
      for (let n = 3; n <= 20; n += 1) expect(await write(a, id, { n })).toBe('safe');
      const fresh = await begin(a, { n: 1 });
      vi.useRealTimers();
      expect(await read(a, id)).toEqual({ n: 20 });
      await expect(read(a, a.mint(null))).rejects.toThrow('does not respond');
      redis.signal('SIGCONT');
      expect(await a.settle(10_000)).toBe(0);
      const b = await openAnother();
      expect([await read(b, id), await read(b, fresh)]).toEqual([{ n: 20 }, { n: 1 }]);
    });

    test('lets a user from another process wait for Redis despite serve-from-memory, and shows the change made there', async () => {
      const a = await openAnother({ failureMode: 'serve-from-memory', timeoutMs: undefined, deadlineMs: 20_000 });
      const [id, stayed] = [await begin(a, { n: 1 }), await begin(a, { n: 1 })];
      await a.open(id, nextRequest());
      await write(await openAnother(), id, { n: 2 });
      redis.signal('SIGSTOP');
      onTestFinished(() => redis.signal('SIGCONT'));
      a.doubt(id, true);
      const found = read(a, id);
      expect(await write(a, stayed, { n: 2 })).toBe('safe');
      await sleep(200);
      redis.signal('SIGCONT');
      expect(await found).toEqual({ n: 2 });
    });

    test('writes its sessions again after Redis restarts empty, and revives no ended one', async () => {
      const a = await openAnother();
      const [id, ended] = [await begin(a, { n: 1 }), await begin(a, { n: 1 })];
      await write(a, id, { n: 2 });
      await write(a, ended, {}, { destroy: true });
      await redis.restart();
      await until(
        () =>
          read(a, id).then(
            (values) => values !== null,
            () => false,
          ),
        'Redis to be back',
      );
      expect(await read(a, id)).toEqual({ n: 2 });
      expect(await read(a, ended)).toBeNull();
      expect(await a.settle(10_000)).toBe(0);
      expect(a.errorCounters).toMatchObject({ restored: 1, lost: 0 });
      expect(await read(await openAnother(), id)).toEqual({ n: 2 });
    });

    test('counts the loss if a stale master takes over and another node builds on it', async () => {
      const [a, b] = [await openAnother(), await openAnother()];
      const id = await begin(a, { n: 1 });
      const name = a.record(id)?.name ?? '';
      await operator('COPY', name, 'before');
      const running = nextRequest();
      await a.open(id, running);
      expect(await write(a, id, { n: 2 })).toBe('safe');
      await operator('COPY', 'before', name, 'REPLACE');
      expect(await write(b, id, { n: 10 })).toBe('safe');
      await until(async () => ((await read(a, id)) as { n: number }).n === 10, 'the news of the write');
      expect(a.errorCounters).toEqual({ refused: 0, restored: 0, lost: 1 });
      a.close(id, running);
    });

    test('signs everybody out after a flush, also the sessions in its memory', async () => {
      const a = await openAnother();
      const id = await begin(a, { n: 1 });
      await operator('FLUSHALL');
      await until(async () => (await read(a, id)) === null, 'the node to hear of it');
    });
  });
});

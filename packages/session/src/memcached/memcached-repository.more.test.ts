import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { hasProgram, startMemcached, type TestServer } from '../../testing/server.ts';
import { describeEngine, nextRequest } from '../engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  lifetimes,
  openNode,
  read,
  until,
  write,
} from '../repository/repository-harness.test-suite.ts';
import type { RepositoryEngine, RepositoryEngineOptions } from '../stores.ts';

describe.skipIf(!hasProgram('memcached'))('memcached', () => {
  const servers: TestServer[] = [];
  const opened: RepositoryEngine[] = [];
  const openAnother = async (options: Partial<RepositoryEngineOptions> = {}): Promise<RepositoryEngine> => {
    const hosts = servers.map(({ port }) => `127.0.0.1:${port}`).join(',');
    const engine = await openNode(`memcached://${hosts}`, options);
    opened.push(engine);
    await until(
      () =>
        begin(engine, {}).then(
          () => true,
          () => false,
        ),
      'the servers to be reached',
    );
    return engine;
  };
  beforeAll(async () => {
    for (let count = 0; count < 3; count += 1) servers.push(await startMemcached());
  });
  afterEach(async () => {
    for (const engine of opened.splice(0)) await engine.stop();
  });
  afterAll(async () => {
    for (const server of servers) await server.stop();
  });

  describeEngine('memcached', async () => {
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

  test('keeps a session that lasts beyond the year 2038', async () => {
    const lifeMs = 20 * 365 * 24 * 3_600_000;
    const options = { idleMs: lifeMs, absoluteMs: lifeMs };
    const id = await begin(await openAnother(options), { n: 1 });
    expect(await read(await openAnother(options), id)).toEqual({ n: 1 });
  });

  test('tells one of two nodes that change the same attribute at once that it was overtaken', async () => {
    const nodes = [await openAnother(), await openAnother()] as const;
    const id = await begin(nodes[0], { n: 0 });
    const requests = [nextRequest(), nextRequest()] as const;
    const held = [await nodes[0].open(id, requests[0]), await nodes[1].open(id, requests[1])] as const;
    if (held[0] === null || held[1] === null) throw new Error('not there');
    const verdicts = await Promise.all([
      nodes[0].commit(held[0], requests[0], inputOf({ n: 1 })),
      nodes[1].commit(held[1], requests[1], inputOf({ n: 2 })),
    ]);
    expect(verdicts.map(({ kind }) => kind).sort()).toEqual(['overtaken', 'safe']);
    const kept = verdicts[0].kind === 'safe' ? 1 : 2;
    expect([await read(nodes[0], id), await read(nodes[1], id)]).toEqual([{ n: kept }, { n: kept }]);
  });

  test('loads a session that arrives in many chunks', async () => {
    const [a, b] = [await openAnother(), await openAnother()];
    const values = { text: 'END\r\n'.repeat(40_000) };
    expect(await read(b, await begin(a, values))).toEqual(values);
  });

  test('refuses to search for the sessions of a user', async () => {
    const engine = await openAnother();
    await expect(engine.endAll('user', () => true)).rejects.toMatchObject({ code: 'LIMPET_STORE_CANNOT' });
  });

  test('serves more sessions than its cache holds', async () => {
    const engine = await openAnother({ cache: { sessions: 3, bytes: 10_000_000 } });
    const ids = [];
    for (let n = 0; n < 10; n += 1) ids.push(await begin(engine, { n }));
    for (const [n, id] of ids.entries()) expect(await read(engine, id)).toEqual({ n });
  });

  test('refuses a new session while running requests fill its cache, and accepts one when they have ended', async () => {
    const engine = await openAnother({ cache: { sessions: 3, bytes: 10_000_000 } });
    const running = [nextRequest(), nextRequest(), nextRequest()].map((request) => ({
      request,
      held: engine.create(engine.mint(null), request),
    }));
    for (const { request, held } of running)
      expect((await engine.commit(held, request, inputOf({ n: 1 }))).kind).toBe('safe');
    await expect(begin(engine, { n: 2 })).rejects.toThrow('full');
    for (const { request, held } of running) engine.close(held.id, request);
    expect(await read(engine, await begin(engine, { n: 2 }))).toEqual({ n: 2 });
  });

  test('refuses a session that is too large for the server, and keeps its former state', async () => {
    const [a, b] = [await openAnother(), await openAnother()];
    const id = await begin(a, { n: 1 });
    expect(await write(a, id, { n: 2, text: 'x'.repeat(1_100_000) })).toBe('too-large');
    expect([await read(a, id), await read(b, id)]).toEqual([{ n: 1 }, { n: 1 }]);
    await expect(begin(a, { text: 'x'.repeat(1_100_000) })).rejects.toThrow('too-large');
  });

  test('refuses too large a session under a new id, and keeps it under the old one', async () => {
    const a = await openAnother();
    const old = await begin(a, { n: 1 });
    const request = nextRequest();
    const renewed = a.create(a.mint(old), request);
    const verdict = await a.commit(renewed, request, inputOf({ text: 'x'.repeat(1_100_000) }, { bury: old }));
    a.close(renewed.id, request);
    expect(verdict.kind).toBe('too-large');
    expect(await read(a, old)).toEqual({ n: 1 });
    expect(await write(a, old, { n: 2 })).toBe('safe');
    expect([await read(await openAnother(), old), await a.settle(5_000)]).toEqual([{ n: 2 }, 0]);
  });

  test('refuses the sessions of a dead server until it is back, and then writes none of them back', async () => {
    const a = await openAnother({ timeoutMs: 800 });
    const ids = await Promise.all(Array.from({ length: 60 }, (_, n) => begin(a, { n })));
    const [server] = servers;
    server?.signal('SIGKILL');
    const seen = async () =>
      Promise.all(
        ids.map((id) =>
          read(a, id).then(
            () => 'there',
            () => 'refused',
          ),
        ),
      );
    await until(async () => (await seen()).includes('refused'), 'the loss to be noticed');
    const refused = (await seen()).filter((one) => one === 'refused').length;
    expect(refused).toBeGreaterThan(5);
    expect(refused).toBeLessThan(40);
    await server?.restart();
    await until(async () => !(await seen()).includes('refused'), 'the server to be back');
    // The server has restarted empty. This node has the sessions cached, but another may have ended them.
    expect((await Promise.all(ids.map((id) => read(a, id)))).filter((one) => one === null)).toHaveLength(refused);
  });
});

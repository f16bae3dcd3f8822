import { setTimeout as sleep } from 'node:timers/promises';
import { idleTimeoutAttribute, type SessionId } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { decode } from '../../../packages/session/src/codec/codec.ts';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import type { RepositoryEngine, RepositoryEngineOptions } from '../../../packages/session/src/stores.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { startSlowLink } from '../../../packages/session/testing/slow-link.ts';
import { fetchOnce } from '../../support/client.ts';
import { operate } from '../../support/operate.ts';
import {
  AccountDevice,
  type AccountMachine,
  makeMachineFolder,
  startWithLimpet,
  startWithoutLimpet,
} from './account-machines.ts';
import { forTest, openLogged, urlOf, writeClientModule } from './servers.ts';

const machine = fc.nat(3);
const stepOf = <Kind extends string>(weight: number, kind: Kind) => ({
  weight,
  arbitrary: fc.record({ kind: fc.constant(kind), machine, pick: fc.nat(1_000) }),
});
const step = fc.oneof(
  stepOf(6, 'sign in'),
  stepOf(4, 'write'),
  stepOf(2, 'sign out'),
  stepOf(1, 'new id'),
  stepOf(1, 'log out everywhere'),
  stepOf(2, 'delay'),
  stepOf(1, 'silence'),
  stepOf(3, 'cut'),
);

interface Modelled {
  readonly id: SessionId;
  readonly user: number;
  /** `ended` once an end is acknowledged. */
  state: 'lives' | 'ending' | 'ended';
}

const endUser = (node: RepositoryEngine, user: unknown) => node.endAll('user', (value) => decode(value) === user);

async function replace(node: RepositoryEngine, id: SessionId): Promise<string> {
  const [request, next] = [nextRequest(), node.mint(id)];
  const { kind } = await node.commit(node.create(next, request), request, inputOf({ n: 0 }, { bury: id }));
  node.close(next, request);
  return kind;
}

/**
 * Four machines, the last without client-side caching, run the steps without waiting for each other, and read all the while. A read that
 * begins after an acknowledged end must find nothing, and a session that nobody has tried to end must be found.
 */
async function runModel(seed: number, options: Partial<RepositoryEngineOptions> = {}) {
  const redis = await forTest(startRedis());
  const links = await Promise.all([0, 1, 2, 3].map(() => forTest(startSlowLink(redis.port, 0))));
  const urls = links.map((link, at) =>
    at < 3 ? urlOf(link) : writeClientModule(redis, 'ioredis', `new library('${urlOf(link)}')`),
  );
  const nodes = await Promise.all(
    urls.map(async (url) => (await openLogged(url, { timeoutMs: 1_000, ...options })).node),
  );
  const sessions: Modelled[] = [];
  const wrong = new Set<string>();
  const seen = { living: 0, ended: 0 };
  const running: Promise<unknown>[] = [];
  const start = (work: Promise<unknown>) => void running.push(work.catch(() => {}));

  async function check(node: RepositoryEngine, session: Modelled): Promise<void> {
    const hasEnded = session.state === 'ended';
    const isFound = (await read(node, session.id)) !== null;
    if (hasEnded && isFound) wrong.add('an ended session was served');
    if (session.state === 'lives' && !isFound) wrong.add('a live session was not found');
    seen[isFound ? 'living' : 'ended'] += 1;
  }
  async function end(those: readonly Modelled[], work: () => Promise<boolean>): Promise<void> {
    for (const session of those) if (session.state === 'lives') session.state = 'ending';
    if (!(await work())) return;
    for (const session of those) {
      session.state = 'ended';
      for (const node of nodes) start(check(node, session));
    }
  }

  let nextUser = 0;
  const users = [nextUser++, nextUser++, nextUser++];
  for (const { kind, machine: at, pick } of await fc.sample(fc.noBias(step), { seed, numRuns: 400 })) {
    const [node, link] = [nodes[at] as RepositoryEngine, links[at]];
    const recent = sessions.slice(-6);
    const session = recent[pick % recent.length];
    const user = users[pick % users.length] as number;
    if (kind === 'delay') link?.delay([0, 0, 20, 120][pick % 4] as number);
    else if (kind === 'silence') link?.lose();
    else if (kind === 'cut') link?.cut();
    else if (kind === 'sign in' || session === undefined) {
      // A sign-in that overlaps its user's "log out everywhere" may or may not be ended by it.
      start(
        begin(node, { user }).then((id) =>
          sessions.push({ id, user, state: users.includes(user) ? 'lives' : 'ending' }),
        ),
      );
    } else if (kind === 'write') start(write(node, session.id, { n: pick }));
    else if (kind === 'new id') start(end([session], async () => (await replace(node, session.id)) === 'safe'));
    else if (kind === 'sign out')
      start(end([session], async () => (await write(node, session.id, {}, { destroy: true })) === 'safe'));
    else {
      users[pick % users.length] = nextUser++;
      start(
        end(
          sessions.filter((one) => one.user === user),
          () => endUser(node, user).then(() => true),
        ),
      );
    }
    for (const one of recent) for (const reader of nodes) start(check(reader, one));
    await sleep(10);
  }
  for (const link of links) {
    link.delay(0);
    link.cut();
  }
  while (running.length > 0) await Promise.all(running.splice(0));
  for (const node of nodes)
    await until(
      () =>
        Promise.all(sessions.map((one) => check(node, one))).then(
          () => true,
          () => false,
        ),
      'the last reads',
    );
  return { wrong: [...wrong], seen };
}

describe.skipIf(!hasProgram('redis-server'))('a sign-out on a Redis that machines share', () => {
  const firstSeed = Number(process.env.LIMPET_FUZZ_SEED ?? 1);

  test.each([firstSeed, firstSeed + 1])(
    'holds at once through delays, lost invalidations and silent links, seed %i',
    async (seed) => {
      const { wrong, seen } = await runModel(seed);
      expect(wrong).toEqual([]);
      expect(Math.min(seen.living, seen.ended)).toBeGreaterThan(50);
    },
  );

  test('does not hold in that model if a cache is trusted without a lease', async () => {
    // A seed repeats the steps but not their timing, so a single run may miss the fault.
    let wrong: readonly string[] = [];
    for (let seed = 1; seed <= 8 && wrong.length === 0; seed += 1)
      ({ wrong } = await runModel(seed, { leaseMs: 3_600_000 }));
    expect(wrong).toEqual(['an ended session was served']);
  });

  async function startMachines(...more: string[]) {
    const redis = await forTest(startRedis(more));
    const [{ node: a }, { node: b }] = [await openLogged(urlOf(redis)), await openLogged(urlOf(redis))];
    const id = await begin(a, { user: 'ann' });
    const restart = async (): Promise<void> => {
      await redis.restart();
      for (const node of [a, b]) expect(await read(node, node.mint(null))).toBeNull();
    };
    return { redis, a, b, id, key: a.record(id)?.name ?? '', restart };
  }

  async function setIdleTimeout(node: RepositoryEngine, id: SessionId, ms: number): Promise<void> {
    expect(await write(node, id, { [idleTimeoutAttribute]: String(ms) })).toBe('safe');
    expect(node.record(id)?.lifeMs).toBe(ms);
  }

  test('is not undone when its tombstone has gone from a Redis without client-side caching', async () => {
    const { redis, a, b, id, key } = await startMachines('--rename-command', 'CLIENT', '');
    await endUser(b, 'ann');
    await ask(redis, 'DEL', key);
    expect(await read(a, id)).toBeNull();
  });

  test("leaves a tombstone that outlasts the session's own idle timeout", async () => {
    const { redis, a, b, id, key } = await startMachines();
    await setIdleTimeout(a, id, 200_000);
    const before = Number(await ask(redis, 'PEXPIRETIME', key));
    await endUser(b, 'ann');
    expect(Number(await ask(redis, 'PEXPIRETIME', key))).toBeGreaterThan(before);
  });

  test('is not undone by a restoration when it has searched an emptied Redis', async () => {
    const { a, b, id, restart } = await startMachines();
    await restart();
    expect(await endUser(b, 'ann')).toBe(0);
    expect([await read(a, id), await read(b, id)]).toEqual([null, null]);
  });

  test('is not undone by a restoration when its user has been at another machine since', async () => {
    const { a, id, restart } = await startMachines();
    const stayed = await begin(a, { user: 'bob' });
    await restart();
    a.doubt(id, true);
    a.doubt(stayed);
    expect([await read(a, id), await read(a, stayed)]).toEqual([null, { user: 'bob' }]);
  });

  test.each(['destroy', 'log out everywhere'])(
    'by %s does not end a session that is set again under its id',
    async (how) => {
      const { a, b, id } = await startMachines('--rename-command', 'CLIENT', '');
      await (how === 'destroy' ? write(a, id, {}, { destroy: true }) : endUser(a, 'ann'));
      const request = nextRequest();
      expect([await read(a, id), await b.open(id, request)]).toEqual([null, null]);
      expect(await b.commit(b.create(id, request), request, inputOf({ user: 'bob' }))).toEqual({ kind: 'safe' });
      expect([await read(a, id), await read(b, id)]).toEqual([{ user: 'bob' }, { user: 'bob' }]);
    },
  );

  describe('lifetimes', () => {
    test('are not prolonged by a load, and not shortened by a late use under a former idle timeout', async () => {
      const { redis, a, b, id, key } = await startMachines();
      const handle = await a.open(id, nextRequest());
      await setIdleTimeout(b, id, 200_000);
      const [usedAt, endsAt] = [b.record(id)?.touchedAt, await ask(redis, 'PEXPIRETIME', key)];
      if (handle !== null) a.touch(handle);
      await a.settle(0);
      await read(a, a.mint(null));
      const loaded = await (await openLogged(urlOf(redis))).node.open(id, nextRequest());
      expect(loaded?.touchedAt).toBeLessThanOrEqual(Number(usedAt) + 1);
      expect(await ask(redis, 'PEXPIRETIME', key)).toBe(endsAt);
    });

    test('do not end while a request runs on the session', async () => {
      const { redis, a, id, key } = await startMachines();
      await a.open(id, nextRequest());
      await setIdleTimeout(a, id, 1);
      await until(async () => (await ask(redis, 'EXISTS', key)) === '0', 'the key to expire');
      a.doubt(id);
      expect(await read(a, id)).toMatchObject({ user: 'ann' });
    });

    test.each([-3_600_000, 3_600_000])('are the same at a machine whose clock is %i ms off', async (offMs) => {
      const { redis, id } = await startMachines();
      const { now } = Date;
      const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + offMs);
      onTestFinished(() => clock.mockRestore());
      const { node } = await openLogged(urlOf(redis));
      expect(await write(node, id, { n: 1 })).toBe('safe');
      const fresh = await begin(node, { n: 2 });
      for (const one of [id, fresh]) {
        const leftMs = Number(await ask(redis, 'PTTL', node.record(one)?.name ?? ''));
        expect([leftMs > 0, leftMs < 120_000]).toEqual([true, true]);
      }
      clock.mockRestore();
      expect(await read((await openLogged(urlOf(redis))).node, fresh)).toEqual({ n: 2 });
    });
  });
});

const userStep = fc.record({
  kind: fc.constantFrom('sign in', 'sign in', 'sign in', 'click', 'click', 'click', 'sign out', 'new password'),
  machine: fc.nat(1),
  pick: fc.nat(1_000),
});

/** Users act at random machines of a site. A session that has ended must be gone everywhere, and any other must have all its clicks. */
class SiteModel {
  readonly #devices: { readonly device: AccountDevice; readonly user: string; clicks: number; isEnded: boolean }[] = [];
  #seed: number;

  constructor(seed: number) {
    this.#seed = 100 * seed;
  }

  get counts(): readonly number[] {
    return [true, false].map((isEnded) => this.#devices.filter((one) => one.isEnded === isEnded).length);
  }

  async act(...machines: readonly AccountMachine[]): Promise<void> {
    for (const { kind, machine, pick } of await fc.sample(fc.noBias(userStep), { seed: this.#seed++, numRuns: 25 })) {
      const at = machines[machine % machines.length] as AccountMachine;
      const living = this.#devices.filter(({ isEnded }) => !isEnded);
      const one = living[pick % living.length];
      const user = `user${pick % 8}`;
      if (kind === 'sign in' || one === undefined)
        this.#devices.push({ device: await AccountDevice.signedIn(at, user), user, clicks: 0, isEnded: false });
      else if (kind === 'click') expect(await one.device.ask(at, 'click')).toBe(`${one.user} ${++one.clicks}`);
      else if (kind === 'sign out') one.isEnded = (await one.device.ask(at, 'out')) === 'out';
      else {
        expect(await one.device.ask(at, 'password')).toBe('changed');
        for (const other of living) other.isEnded = other !== one && other.user === one.user;
      }
    }
    for (const machine of machines) await this.expectEnded(machine);
  }

  /** It leaves the other sessions unused, so that they reach the next move as they are. */
  async expectEnded(machine: AccountMachine): Promise<void> {
    for (const { device } of this.#devices.filter(({ isEnded }) => isEnded))
      expect(await device.ask(machine, 'click')).toBe('nobody');
  }

  async expectLiving(machine: AccountMachine): Promise<void> {
    for (const one of this.#devices.filter(({ isEnded }) => !isEnded))
      expect(await one.device.ask(machine, 'click')).toBe(`${one.user} ${++one.clicks}`);
  }
}

describe.skipIf(!hasProgram('redis-server'))('a sign-out on a site that changes its store', () => {
  const seed = Number(process.env.LIMPET_FUZZ_SEED ?? 1);

  test(`holds from connect-redis to Limpet machine by machine, to one machine and back, seed ${seed}`, async () => {
    const url = urlOf(await forTest(startRedis()));
    const [model, folder, env] = [new SiteModel(seed), makeMachineFolder(), { CONNECT_REDIS: url }];
    const store = ['--store', url];
    let first = await startWithLimpet(store, { folder, env, app: 'kept.cjs', nodes: 2 });
    let second = await startWithoutLimpet(env);
    await model.act(first, second);

    await operate(first, 'deploy', 'dropped.cjs', '--keep-old', '15m', '--over', '0s');
    await model.act(first, second);
    await operate(first, 'rollback');
    await model.act(first, second);
    await model.expectLiving(first);

    // Both drop connect-redis, and then move the sessions, one machine after the other.
    const restartFirst = async (...flags: readonly string[]): Promise<void> => {
      await first.stop();
      first = await startWithLimpet(flags, { folder });
    };
    await second.stop();
    second = await startWithLimpet(store);
    await restartFirst(...store, '--connect-redis', 'move');
    await model.act(first, second);
    await second.stop();
    await model.act(first);
    await model.expectLiving(first);

    await restartFirst();
    await model.act(first);
    second = await startWithLimpet(store);
    await model.expectEnded(second);
    await restartFirst(...store);
    await model.expectLiving(second);
    await model.act(first, second);
    await model.expectLiving(first);
    expect(Math.min(...model.counts)).toBeGreaterThan(5);
  }, 300_000);

  test('does not sign out the users of a machine that runs on, when another starts without the store', async () => {
    const store = ['--store', urlOf(await forTest(startRedis()))];
    const folder = makeMachineFolder();
    const [first, second] = [await startWithLimpet(store, { folder }), await startWithLimpet(store)];
    const [ann, bob] = [await AccountDevice.signedIn(first, 'ann'), await AccountDevice.signedIn(first, 'bob')];
    await first.stop();
    await startWithLimpet([], { folder });
    expect(await ann.ask(second, 'me')).toBe('ann');
    expect(await bob.ask(await startWithLimpet(store), 'me')).toBe('bob');
  });
});

describe.skipIf(!hasProgram('redis-server') || !hasProgram('memcached'))(
  'a restart of a store that two machines share',
  () => {
    test.each([
      { kind: 'memcached', order: ['connect.sid', 'JSESSIONID-last'] },
      { kind: "the app's own Redis client", order: ['connect.sid', 'JSESSIONID-last'] },
      { kind: 'a Redis URL', order: ['JSESSIONID-last', 'connect.sid'] },
    ])('keeps a user signed out who did that at the other machine, with $kind', async ({ kind, order }) => {
      const server = await forTest(kind === 'memcached' ? startMemcached() : startRedis());
      const url = kind === 'memcached' ? `memcached://127.0.0.1:${server.port}` : urlOf(server);
      const store = kind.includes('client') ? writeClientModule(server, 'ioredis', `new library('${url}')`) : url;
      const [a, b] = [await startWithLimpet(['--store', store]), await startWithLimpet(['--store', store])];
      function openClient(headers: Record<string, string>) {
        const jar = new Map<string, string>();
        async function ask(machine: AccountMachine, route: string): Promise<string> {
          const cookie = [...jar.values()].join('; ');
          const response = await fetchOnce(`${machine.url}/${route}`, { headers: { ...headers, cookie } });
          for (const line of response.headers['set-cookie'] ?? [])
            jar.set(line.replace(/=.*/, ''), line.replace(/;.*/, ''));
          return response.body;
        }
        return { jar, ask };
      }
      const openBrowser = () => openClient({ 'accept-language': 'en' });
      const [open, closed, program] = [openBrowser(), openBrowser(), openClient({})];
      const [leaving, staying] = [
        [open, closed, program],
        [openBrowser(), openClient({})],
      ];
      for (const { ask } of leaving) await ask(a, 'in?user=ann');
      for (const { ask } of staying) await ask(a, 'in?user=bob');
      expect(await program.ask(b, 'me')).toBe('ann');
      expect([...open.jar.keys()]).toEqual(order);
      expect([...program.jar.keys()]).toEqual(kind === 'a Redis URL' ? order : ['connect.sid']);
      for (const { ask } of leaving) expect(await ask(b, 'out')).toBe('out');
      closed.jar.delete('JSESSIONID-last');
      await server.restart();
      for (const { ask } of leaving) expect([await ask(a, 'me'), await ask(b, 'me')]).toEqual(['nobody', 'nobody']);
      // Only a worker that is told of ends writes its sessions back.
      for (const { ask } of staying) expect(await ask(a, 'me')).toBe(kind === 'a Redis URL' ? 'bob' : 'nobody');
    });
  },
);

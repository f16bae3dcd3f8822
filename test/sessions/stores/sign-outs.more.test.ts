import { idleTimeoutAttribute, type SessionId } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import type { RepositoryEngine } from '../../../packages/session/src/stores.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { operate } from '../../support/operate.ts';
import {
  AccountDevice,
  type AccountMachine,
  makeMachineFolder,
  startWithLimpet,
  startWithoutLimpet,
} from './account-machines.ts';
import { forTest, openLogged, urlOf } from './servers.ts';
import { endUser, expectSignOutsHold, firstSeed } from './sign-out-model.ts';
import { expectSignOutsOutlastRestart } from './store-restart.ts';

describe.skipIf(!hasProgram('redis-server'))('a sign-out on a Redis that machines share', () => {
  test(`holds at once through delays, lost invalidations and silent links, seed ${firstSeed}`, () =>
    expectSignOutsHold(firstSeed));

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
  test(`holds from connect-redis to Limpet machine by machine, to one machine and back, seed ${firstSeed}`, async () => {
    const url = urlOf(await forTest(startRedis()));
    const [model, folder, env] = [new SiteModel(firstSeed), makeMachineFolder(), { CONNECT_REDIS: url }];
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
});

describe.skipIf(!hasProgram('redis-server'))('a restart of a store that two machines share', () => {
  test('keeps a user signed out who did that at the other machine, with a Redis URL', () =>
    expectSignOutsOutlastRestart('a Redis URL', ['JSESSIONID-last', 'connect.sid']));
});

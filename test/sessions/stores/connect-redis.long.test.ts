import { describe, expect, test } from 'vitest';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { AccountDevice, startWithLimpet, startWithoutLimpet } from './account-machines.ts';
import { forTest, urlOf } from './servers.ts';

const { signedIn } = AccountDevice;
const visitor = new AccountDevice();

async function startOldMachine(env = {}) {
  const redis = await forTest(startRedis());
  return { redis, url: urlOf(redis), old: await startWithoutLimpet({ CONNECT_REDIS: urlOf(redis), ...env }) };
}

describe.skipIf(!hasProgram('redis-server'))('beside a machine with connect-redis and without Limpet', () => {
  test('an app that keeps connect-redis shares its sessions, also over a kill', async () => {
    const { url, old } = await startOldMachine();
    const cluster = await startWithLimpet([], { app: 'kept.cjs', env: { CONNECT_REDIS: url }, nodes: 2 });
    const ann = await signedIn(cluster, 'ann');
    expect(await ann.ask(old, 'click')).toBe('ann 1');
    for (const node of ['n1', 'n2']) {
      await cluster.kill(node);
      await waitUntil(async () => (await ann.ask(cluster, 'me')) === 'ann');
      await cluster.settled();
    }
    expect([await ann.ask(cluster, 'click'), await ann.ask(old, 'out'), await ann.ask(cluster, 'me')]).toEqual([
      'ann 2',
      'out',
      'nobody',
    ]);
  });

  test.each([
    ['the usual prefix', {}, ''],
    ['a prefix and ids of its own', { PREFIX: 'shop:', OWN_IDS: 'yes' }, '?prefix=shop:'],
  ])(
    'an app that drops it, with %s, shares sign-ins, changes, lifetimes and all kinds of sign-out',
    async (_, env, query) => {
      const { redis, url, old } = await startOldMachine(env);
      const ann = await signedIn(old, 'ann');
      const cluster = await startWithLimpet(['--store', url + query], { env });
      const bob = await signedIn(cluster, 'bob');
      for (const [at, machine] of [old, cluster, old, cluster].entries())
        expect([await ann.ask(machine, 'click'), await bob.ask(machine, 'click')]).toEqual([
          `ann ${at + 1}`,
          `bob ${at + 1}`,
        ]);
      expect(cluster.output()).toContain('--connect-redis move');
      expect(await visitor.ask(cluster, 'length')).toBe('2');

      const key = (await ask(redis, 'KEYS', 's*')).split('\n').find((one) => !one.includes('limpet:')) ?? '';
      const endsAt = Number(await ask(redis, 'PEXPIRETIME', key));
      await waitUntil(async () => Number(await ask(redis, 'PTTL', key)) < 3_599_500);
      await Promise.all([ann.ask(cluster, 'me'), bob.ask(cluster, 'me')]);
      expect(Number(await ask(redis, 'PEXPIRETIME', key))).toBeGreaterThan(endsAt + 400);

      // A request that overlaps a sign-out at the other machine does not undo it.
      const held = bob.ask(cluster, 'hold');
      await waitUntil(async () => (await visitor.ask(cluster, 'held')) === '1');
      await bob.ask(old, 'out');
      await Promise.all([visitor.ask(cluster, 'release'), held]);
      expect([await bob.ask(old, 'me'), await bob.ask(cluster, 'me')]).toEqual(['nobody', 'nobody']);

      const cy = await signedIn(old, 'cy');
      expect(await visitor.ask(cluster, 'everywhere?user=cy')).toBe('1');
      expect([await cy.ask(old, 'me'), await ann.ask(old, 'me')]).toEqual(['nobody', 'ann']);
      await visitor.ask(cluster, 'clear');
      expect(await ann.ask(old, 'me')).toBe('nobody');
      expect(await (await signedIn(old, 'dan')).ask(cluster, 'me')).toBe('dan');
    },
  );

  test('an app that has started on an empty Redis begins to share at the first session of the other machine', async () => {
    const { url, old } = await startOldMachine();
    const cluster = await startWithLimpet(['--store', url]);
    const ann = await signedIn(old, 'ann');
    expect([await ann.ask(cluster, 'click'), await ann.ask(old, 'click')]).toEqual(['ann 1', 'ann 2']);
    expect(await (await signedIn(cluster, 'bob')).ask(old, 'me')).toBe('bob');
  });

  test("another app with --connect-redis ignore, or with a prefix, neither lists nor ends that machine's sessions", async () => {
    const { url, old } = await startOldMachine();
    const ann = await signedIn(old, 'ann');
    for (const flags of [[url, '--connect-redis', 'ignore'], [`${url}?prefix=blog:`]]) {
      const cluster = await startWithLimpet(['--store', ...flags]);
      expect([await visitor.ask(cluster, 'length'), await visitor.ask(cluster, 'everywhere?user=ann')]).toEqual([
        '0',
        '0',
      ]);
      await visitor.ask(cluster, 'clear');
      expect(await ann.ask(old, 'me')).toBe('ann');
    }
  });

  test.each([
    ["Limpet's ids", {}],
    ['ids of its own', { OWN_IDS: 'yes' }],
  ])('an app with %s that never had connect-redis lists and ends only its own sessions', async (_, env) => {
    const { url, old } = await startOldMachine();
    const neighbour = await signedIn(old, 'ann');
    const cluster = await startWithLimpet(['--store', url], { env, nodes: 2 });
    const [laptop, phone, bob] = [
      await signedIn(cluster, 'ann'),
      await signedIn(cluster, 'ann'),
      await signedIn(cluster, 'bob'),
    ];
    expect([await visitor.ask(cluster, 'length'), await laptop.ask(cluster, 'password')]).toEqual(['3', 'changed']);
    expect([await phone.ask(cluster, 'me'), await visitor.ask(cluster, 'everywhere?user=ann')]).toEqual([
      'nobody',
      '1',
    ]);
    await visitor.ask(cluster, 'clear');
    expect([await bob.ask(cluster, 'me'), await neighbour.ask(old, 'me')]).toEqual(['nobody', 'ann']);
    await waitUntil(() => cluster.output().includes("nothing shows that they are this app's"));
  });

  test("an app with sessions in Limpet's format leaves alone those of a neighbour that comes later", async () => {
    const { url, old } = await startOldMachine();
    const first = await startWithLimpet(['--store', url]);
    const ann = await signedIn(first, 'ann');
    await first.stop();
    const neighbour = await signedIn(old, 'ann');
    const cluster = await startWithLimpet(['--store', url]);
    expect([await ann.ask(cluster, 'password'), await visitor.ask(cluster, 'everywhere?user=ann')]).toEqual([
      'changed',
      '1',
    ]);
    expect(await neighbour.ask(old, 'me')).toBe('ann');
  });

  test('one cookie from connect-redis lets every machine reach the sessions that it has not been shown', async () => {
    const { url, old } = await startOldMachine();
    const [ann, bob] = [await signedIn(old, 'ann'), await signedIn(old, 'bob')];
    const [first, second] = [await startWithLimpet(['--store', url]), await startWithLimpet(['--store', url])];
    expect([await ann.ask(first, 'me'), await visitor.ask(second, 'everywhere?user=bob')]).toEqual(['ann', '1']);
    expect(await bob.ask(old, 'me')).toBe('nobody');
  });

  test.each([
    ['overrides the cookie', {}, 900],
    ['applies to a cookie without maxAge', { NO_MAX_AGE: 'yes' }, 3_600],
  ])("a session keeps connect-redis' ttl that %s, also when it is moved", async (_, cookie, rememberedSeconds) => {
    const env = { ...cookie, TTL: '900' };
    const { redis, url, old } = await startOldMachine(env);
    const cluster = await startWithLimpet(['--store', url, '--connect-redis', 'share'], { env, nodes: 2 });
    const keysOf = async (pattern: string) => (await ask(redis, 'KEYS', pattern)).split('\n');
    const minutesLeft = async (key = '') => Math.ceil(Number(await ask(redis, 'TTL', key)) / 60);
    const ann = await signedIn(old, 'ann');
    const [annKey = ''] = await keysOf('sess:*');
    await visitor.ask(cluster, `rewrite?sid=${annKey.slice('sess:'.length)}`);
    expect([await ann.ask(old, 'me'), await minutesLeft(annKey)]).toEqual(['new', 15]);

    // Bob's session begins at Limpet, and gets its limit when connect-redis first renews it.
    const bob = await signedIn(cluster, 'bob');
    const [bobKey = ''] = await keysOf('sess:limpet_*');
    await bob.ask(old, 'me');
    for (const route of ['me', 'click', 'me']) {
      await bob.ask(cluster, route);
      expect(await minutesLeft(bobKey)).toBe(15);
    }
    const endsAt = Number(await ask(redis, 'PEXPIRETIME', bobKey));
    await waitUntil(
      async () =>
        Number(await ask(redis, 'PEXPIRETIME', bobKey)) - Number(await ask(redis, 'PTTL', bobKey)) > endsAt - 899_000,
    );
    await bob.ask(cluster, 'me');
    expect(Number(await ask(redis, 'PEXPIRETIME', bobKey))).toBeGreaterThan(endsAt);
    await bob.ask(cluster, 'remember');
    expect(await minutesLeft(bobKey)).toBe(rememberedSeconds / 60);

    const cy = await signedIn(old, 'cy');
    const moving = await startWithLimpet(['--store', url, '--connect-redis', 'move'], { env });
    for (const route of ['me', 'click', 'me']) await cy.ask(moving, route);
    await moving.stop();
    const [moved] = await keysOf('limpet:{*');
    expect(await minutesLeft(moved)).toBeLessThanOrEqual(16);
  });

  test("an ACL without connect-redis' keys is named at the start, which fails if the keys were asked for", async () => {
    const { redis, old } = await startOldMachine();
    await signedIn(old, 'ann');
    await ask(redis, 'ACL', 'SETUSER', 'app', 'on', '>pw', '~limpet:*', '+@all');
    const store = ['--store', urlOf(redis, 'app:pw@')];
    const cluster = await startWithLimpet(store);
    await waitUntil(() => cluster.output().includes('add ~sess:* to its ACL'));
    expect(await (await signedIn(cluster, 'bob')).ask(cluster, 'me')).toBe('bob');
    await ask(redis, 'ACL', 'SETUSER', 'app', '~sess:*', '-del');
    await expect(startWithLimpet([...store, '--connect-redis', 'share'])).rejects.toThrow(/LIMPET_STORE_SETUP.*'del'/);
  });
});

describe.skipIf(!hasProgram('redis-server'))('a change of the password', () => {
  test('ends a session whose id Redis lacks, as after Limpet 0.1.0, and keeps the one that asks', async () => {
    const redis = await forTest(startRedis());
    const before = await startWithLimpet(['--store', urlOf(redis)]);
    const [laptop, phone, bob] = [
      await signedIn(before, 'ann'),
      await signedIn(before, 'ann'),
      await signedIn(before, 'bob'),
    ];
    await before.stop();
    for (const key of (await ask(redis, 'KEYS', 'limpet:{*')).split('\n'))
      expect(await ask(redis, 'HDEL', key, 'id', 'app')).toBe('2');
    const cluster = await startWithLimpet(['--store', urlOf(redis)]);
    expect([await visitor.ask(cluster, 'length'), await laptop.ask(cluster, 'password')]).toEqual(['3', 'changed']);
    expect(await Promise.all([laptop, phone, bob].map((device) => device.ask(cluster, 'me')))).toEqual([
      'ann',
      'nobody',
      'bob',
    ]);
  });
});

import { describe, expect, test } from 'vitest';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { AccountDevice, makeMachineFolder, startWithLimpet } from './account-machines.ts';
import { forTest, urlOf } from './servers.ts';
import { expectSignOutsHold, firstSeed, runModel } from './sign-out-model.ts';
import { expectSignOutsOutlastRestart } from './store-restart.ts';

describe.skipIf(!hasProgram('redis-server'))('a sign-out on a Redis that machines share', () => {
  test(`holds at once through delays, lost invalidations and silent links, seed ${firstSeed + 1}`, () =>
    expectSignOutsHold(firstSeed + 1));

  test('does not hold in that model if a cache is trusted without a lease', async () => {
    // A seed repeats the steps but not their timing, so a single run may miss the fault.
    let wrong: readonly string[] = [];
    for (let seed = 1; seed <= 8 && wrong.length === 0; seed += 1)
      ({ wrong } = await runModel(seed, { leaseMs: 3_600_000 }));
    expect(wrong).toEqual(['an ended session was served']);
  });
});

describe.skipIf(!hasProgram('redis-server'))('a sign-out on a site that changes its store', () => {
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
    test.each(['memcached', "the app's own Redis client"])(
      'keeps a user signed out who did that at the other machine, with %s',
      (kind) => expectSignOutsOutlastRestart(kind, ['connect.sid', 'JSESSIONID-last']),
    );
  },
);

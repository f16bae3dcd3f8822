import { describe, expect, test } from 'vitest';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { Site } from './moving-site.ts';
import { forTest, urlOf } from './servers.ts';

describe('a cluster that changes its store', () => {
  test('starts without the sessions of a Redis that does not reply, says so, and finds them there again', async () => {
    const redis = await forTest(startRedis());
    const site = new Site();
    const onRedis = await site.start(urlOf(redis));
    await site.signIn('ann', 'own-bob');
    await onRedis.stop();
    redis.signal('SIGSTOP');
    expect((await site.start()).output()).toMatch(/the sessions stay in redis:.*it does not reply/);
    expect(await site.signedIn()).toEqual([]);
    redis.signal('SIGCONT');
    await site.start(urlOf(redis));
    expect(await site.signedIn()).toEqual(['ann', 'own-bob']);
  });

  test('takes the sessions from a full Redis, warns that it still has them, and undoes no sign-out', async () => {
    const redis = await forTest(startRedis());
    const site = new Site();
    const onRedis = await site.start(urlOf(redis));
    await site.signIn('ann', 'bob');
    await onRedis.stop();
    await ask(redis, 'CONFIG', 'SET', 'maxmemory', '1');
    expect((await site.start()).output()).toMatch(/redis:.* still offers the sessions to other machines.*OOM/);
    expect(await site.signedIn()).toEqual(['ann', 'bob']);
    await site.ask('bob', 'out');
    await ask(redis, 'CONFIG', 'SET', 'maxmemory', '0');
    await site.start(urlOf(redis));
    expect(await site.signedIn()).toEqual(['ann']);
  });
});

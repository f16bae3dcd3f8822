import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { Site } from './moving-site.ts';
import { forTest, urlOf } from './servers.ts';

describe('a cluster that changes its store', () => {
  test('keeps its users on the way to Redis, back and there again, and undoes no sign-out', async () => {
    const store = urlOf(await forTest(startRedis(['--requirepass', 'hunter2'])), ':hunter2@');
    const site = new Site();
    await site.start();
    await site.signIn('ann', 'bob', 'cy', 'dan', 'own-eve', 'own-fay');
    await site.ask('bob', 'out');
    await site.start(store);
    expect(await site.signedIn()).toEqual(['ann', 'cy', 'dan', 'own-eve', 'own-fay']);
    await site.signIn('gus', 'own-hal');
    await site.ask('cy', 'out');
    expect((await site.start()).output()).not.toContain('out of date');
    expect(await site.signedIn()).toEqual(['ann', 'dan', 'own-eve', 'own-fay', 'gus', 'own-hal']);
    await Promise.all([site.ask('dan', 'out'), site.ask('own-fay', 'out'), site.ask('ann', 'in?user=anne')]);
    await site.start(store);
    expect(await site.signedIn()).toEqual(['anne', 'own-eve', 'gus', 'own-hal']);
    expect(readFileSync(join(site.folder, '.limpet', 'former-store.json'), 'latin1')).not.toContain('hunter2');
  });

  test('does not start with a Redis that cannot take the saved sessions, and keeps them', async () => {
    const site = new Site();
    await site.start();
    await site.signIn('ann');
    await expect(site.start(urlOf({ port: await reservePort() }))).rejects.toThrow(
      /cannot be carried over.*; check that the server is running/,
    );
    await site.start();
    expect(await site.signedIn()).toEqual(['ann']);
  });
});

describe('an app that moves its sessions from connect-redis', () => {
  test('keeps its users, and a session that has ended does not come back from there', async () => {
    const redis = await forTest(startRedis());
    const site = new Site();
    await site.start(undefined, { CONNECT_REDIS: urlOf(redis) });
    await site.signIn('ann', 'bob', 'cy', 'dan');
    await site.start(urlOf(redis), { LIMPET_CONNECT_REDIS: 'move' });
    expect(await Promise.all([site.ask('ann', 'me'), site.ask('ann', 'me')])).toEqual(['ann', 'ann']);
    await site.ask('bob', 'out');
    await site.ask('ann', `ban?sid=${/s%3A([\w-]+)/.exec(site.cookies.get('cy') ?? '')?.[1]}`);
    expect((await ask(redis, 'KEYS', 'sess:*')).match(/sess:/g)).toHaveLength(1);
    expect([await site.ask('bob', 'me'), await site.ask('cy', 'me')]).toEqual(['nobody', 'nobody']);
    await site.ask('ann', 'clear');
    expect(await site.signedIn()).toEqual([]);
  });
});

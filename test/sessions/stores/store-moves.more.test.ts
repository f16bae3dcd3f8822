import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { forTest, urlOf } from './servers.ts';

const app = `
  const session = require('express-session'), app = require('express')(), url = process.env.CONNECT_REDIS;
  const client = url && require('redis').createClient({ url }).on('error', () => {});
  client?.connect();
  // connect-redis exports itself only to import, so this names its file.
  const manifest = require('node:module').findPackageJSON('connect-redis', __filename);
  const { RedisStore } = require(manifest.replace('package.json', 'dist/connect-redis.js'));
  const store = client && new RedisStore({ client });
  app.use('/own', require('limpet').session());
  app.use(session({ store, secret: 'a secret', resave: false, saveUninitialized: false, cookie: { maxAge: 3600000 } }));
  app.get(/in$/, (req, res) => res.send((req.session.user = req.query.user)));
  app.get(/me$/, (req, res) => res.send(req.session?.user ?? 'nobody'));
  app.get(/out$/, (req, res) => req.session.destroy(() => res.end()));
  app.get('/ban', (req, res) => req.sessionStore.destroy(req.query.sid, () => res.end()));
  app.get('/clear', (req, res) => req.sessionStore.clear(() => res.end()));
  app.listen(process.env.PORT);`;

/** One run directory, whose cluster is started again and again. Users keep their first cookie, as a thief would. */
class Site {
  readonly folder = temporaryFolder();
  readonly cookies = new Map<string, string>();
  #cluster: SpawnedCluster | null = null;

  constructor() {
    symlinkSync(join(repositoryRoot, 'node_modules'), join(this.folder, 'node_modules'));
    writeFileSync(join(this.folder, 'app.cjs'), app);
  }

  async start(store?: string, env = {}): Promise<SpawnedCluster> {
    await this.#cluster?.stop();
    this.#cluster = null;
    this.#cluster = await startCluster({
      folder: this.folder,
      app: 'app.cjs',
      nodes: 1,
      env,
      flags: store ? ['--store', store] : [],
    });
    return this.#cluster;
  }

  /** A user whose name begins with `own` has a session of `session()`. */
  async ask(user: string, route: string): Promise<string> {
    const url = `${this.#cluster?.url}${user.startsWith('own') ? '/own' : ''}/${route}`;
    const { body, headers } = await fetchOnce(url, { headers: { cookie: this.cookies.get(user) ?? '' } });
    const cookie = headers['set-cookie']?.find((line) => /^(connect\.sid|JSESSIONID)=/.test(line))?.split(';')[0];
    if (cookie !== undefined && !this.cookies.has(user)) this.cookies.set(user, cookie);
    return body;
  }

  async signIn(...users: string[]): Promise<void> {
    for (const user of users) await this.ask(user, `in?user=${user}`);
  }

  async signedIn(): Promise<string[]> {
    const names = await Promise.all([...this.cookies.keys()].map((user) => this.ask(user, 'me')));
    return names.filter((name) => name !== 'nobody');
  }
}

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

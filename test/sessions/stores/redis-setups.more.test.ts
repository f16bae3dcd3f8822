import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { createServer } from 'node:tls';
import { Repository } from '@limpet/core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { hasNoLoopInScripts } from '../../../packages/session/src/redis/redis-tracking.ts';
import {
  begin,
  read,
  secret,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import { openSite } from '../../../packages/session/src/stores.ts';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { ask, startRedisCluster } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis, startServer, type TestServer } from '../../../packages/session/testing/server.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { forTest, openLogged, urlOf, writeClientModule } from './servers.ts';

const page = readFileSync(new URL('../../../docs/session-rules.md', import.meta.url), 'utf8');

/** The ACL rules that the page gives in this row of its table. */
const rulesFor = (row: string): string[] =>
  new RegExp(`^\\| ${row} \\| \`(.*?)\``, 'm').exec(page)?.[1]?.replaceAll('\\', '').split(' ') ?? [];

async function addUser(redis: TestServer, ...rules: readonly string[]): Promise<string> {
  const usual = [...rulesFor('sessions'), ...rulesFor('client-side caching')];
  expect(await ask(redis, 'ACL', 'SETUSER', 'app', 'on', '>pw', ...usual, ...rules)).toBe('OK');
  return urlOf(redis, 'app:pw@');
}

/** Creates, changes and ends a session; gives the log. */
async function useSession(url: string): Promise<readonly string[]> {
  const { node, log } = await openLogged(url);
  const id = await begin(node, { user: 'eve' });
  expect(await write(node, id, { n: 1 })).toBe('safe');
  expect(await read((await openLogged(url)).node, id)).toEqual({ user: 'eve', n: 1 });
  expect(await node.endAll('user', () => true)).toBe(1);
  expect(await read(node, id)).toBeNull();
  return log;
}

const hasMarker = async (redis: TestServer) => (await ask(redis, '-n', '1', 'KEYS', 'limpet:marker:*')) !== '';

describe.skipIf(!hasProgram('redis-server'))('redis setups', () => {
  test("the manual's ACL rules are enough for database 1", async () => {
    const redis = await forTest(startRedis());
    const log = await useSession(`${await addUser(redis, ...rulesFor('a database other than 0'))}/1`);
    await until(
      async () => (await ask(redis, 'CLIENT', 'LIST')).includes('cmd=info'),
      'the check of the tracking table',
    );
    expect(log).toEqual([]);
  });

  test('the ACL rules of earlier releases are enough, and the log names what they lack', async () => {
    const redis = await forTest(startRedis());
    const url = await addUser(redis, '-time', '-pttl');
    expect(await (await openLogged(url)).node.findSetupFault()).toBeNull();
    expect(await useSession(url)).toEqual([expect.stringContaining('+time'), expect.stringContaining('+pttl')]);
  });

  test.each(['eval', 'evalsha', 'hgetall', 'hget', 'hset', 'hdel', 'hkeys', 'exists', 'pexpireat', 'ping'])(
    'the check at the start names %s if the ACL lacks it',
    async (command) => {
      const { node } = await openLogged(await addUser(await forTest(startRedis()), `-${command}`));
      expect(await node.findSetupFault()).toMatch(new RegExp(`^NOPERM .*'${command}'`));
    },
  );

  test.each([
    ['--rename-command HELLO', '', /unknown command 'HELLO'/],
    ['--rename-command EVALSHA', '', /unknown command 'EVALSHA'/],
    ['--requirepass pw --logfile', '?cluster', /NOAUTH/],
    ['--logfile', '?cluster', /cluster support/],
  ])('the check at the start explains a Redis with %s "" and a URL that ends in "%s"', async (flags, query, why) => {
    const { node } = await openLogged(urlOf(await forTest(startRedis([...flags.split(' '), '']))) + query);
    expect(await node.findSetupFault()).toMatch(why);
  });

  test("the manual's ACL rules are enough for connect-redis' keys and for jobs, and a missing one is named", async () => {
    const redis = await forTest(startRedis());
    const url = await addUser(redis, ...rulesFor('the sessions of connect-redis'));
    const { node, log } = await openLogged(url);
    expect(await node.decideFormerUse('share')).toBeNull();
    const { place } = Repository.parse(url) as Repository;
    const site = await openSite(place, { machine: 'one', keys: [Buffer.alloc(32)] });
    expect([await site.claim('reports', 1_000), log]).toEqual([true, []]);
    await ask(redis, 'ACL', 'SETUSER', 'app', '-time');
    await expect(site.claim('reports', 1_000)).rejects.toThrow(/NOPERM .*'time'/);
    await ask(redis, 'ACL', 'SETUSER', 'app', '+time', 'resetkeys', '~limpet:*');
    expect(await (await openLogged(`${url}?prefix=shop:`)).node.findSetupFault()).toContain('~shop:limpet:*');
    await ask(redis, 'ACL', 'SETUSER', 'app', 'resetkeys');
    await expect(site.claim('reports', 1_000)).rejects.toThrow('~limpet:*');
  });

  test('the check at the start names ?cluster for a master of a Cluster', async () => {
    const group = await forTest(startRedisCluster());
    const master = await group.masterOf('limpet:apps');
    for (const url of [urlOf(master), writeClientModule(master, 'ioredis', `new library('${urlOf(master)}')`)])
      expect(await (await openLogged(url)).node.findSetupFault()).toContain('add ?cluster');
  });

  test('the check at the start names ?sentinel for a Sentinel, and no command goes to a replica that it names', async () => {
    const master = await forTest(startRedis());
    const replica = await forTest(startRedis(['--replicaof', '127.0.0.1', String(master.port)]));
    const sentinel = await forTest(
      startServer('redis-server', (port, folder) => {
        const lines = [
          `port ${port}`,
          'bind 127.0.0.1',
          `dir ${folder}`,
          `sentinel monitor shop 127.0.0.1 ${replica.port} 2`,
        ];
        writeFileSync(join(folder, 'sentinel.conf'), `${lines.join('\n')}\n`);
        return [join(folder, 'sentinel.conf'), '--sentinel'];
      }),
    );
    expect(await (await openLogged(urlOf(sentinel))).node.findSetupFault()).toContain('add ?sentinel=');
    const { node, logged } = await openLogged(`${urlOf(sentinel)}?sentinel=shop`, { timeoutMs: 500 });
    await logged(/is a replica/);
    await expect(read(node, node.mint(null))).rejects.toThrow();
    expect(await ask(replica, 'INFO', 'commandstats')).not.toContain('hgetall');
    await ask(replica, 'REPLICAOF', 'NO', 'ONE');
    await until(
      () =>
        read(node, node.mint(null)).then(
          () => true,
          () => false,
        ),
      'the new master',
    );
  });

  test('a client library that is too old is named with its version', async () => {
    const root = join(temporaryFolder(), 'limpet');
    for (const part of ['package.json', 'packages/limpet/bin', 'packages/limpet/bundle'])
      cpSync(join(repositoryRoot, part), join(root, part), { recursive: true });
    symlinkSync(join(repositoryRoot, 'node_modules'), join(root, '../node_modules'));
    const client = join(root, 'node_modules/@redis/client');
    mkdirSync(join(client, 'dist'), { recursive: true });
    writeFileSync(join(client, 'dist/index.js'), '');
    writeFileSync(join(client, 'package.json'), JSON.stringify({ version: '5.10.0', main: './dist/index.js' }));
    const words = ['packages/limpet/bin/limpet.js', 'check', '--store', 'redis://127.0.0.1'];
    const { stderr } = await runCommand(process.execPath, words, { folder: root });
    expect(stderr).toContain('needs @redis/client 6 or later, and 5.10.0 is installed');
  });

  test('an evicting policy is warned of', async () => {
    const redis = await forTest(startRedis(['--maxmemory', '100mb', '--maxmemory-policy', 'volatile-lru']));
    await (await openLogged(urlOf(redis))).logged(/volatile-lru.*noeviction/);
  });

  test.each(['', '?cluster', '?sentinel=shop'])(
    'TLS sends the server name, with the URL ending "%s"',
    async (query) => {
      const names: string[] = [];
      const server = createServer({ SNICallback: (name, done) => done(new Error(`${names.push(name)}`)) });
      await once(server.listen(0, 'localhost'), 'listening');
      onTestFinished(() => void server.close());
      await openLogged(`rediss://localhost:${(server.address() as AddressInfo).port}${query}`);
      await until(() => names.includes('localhost'), 'a handshake with the name');
    },
  );

  test("the manual's ACL rules are enough for a Cluster, and an ioredis client with keyPrefix works", async () => {
    const options = ['--cluster-enabled', 'yes', '--cluster-announce-ip', '127.0.0.1'];
    const redis = await forTest(startRedis([...options, '--cluster-port', String(await reservePort())]));
    await ask(redis, 'CLUSTER', 'ADDSLOTSRANGE', '0', '16383');
    await until(async () => (await ask(redis, 'CLUSTER', 'INFO')).includes('state:ok'), 'the Cluster');
    expect(await useSession(`${await addUser(redis, ...rulesFor('a Cluster'))}?cluster`)).toEqual([]);
    await useSession(
      writeClientModule(redis, 'ioredis', `new library.Cluster(['${urlOf(redis)}'], { keyPrefix: 'shop:' })`),
    );
  });

  test.each([
    ['select', 'url'],
    ['select', 'ioredis'],
    ['pexpireat', 'url'],
    ['hget', 'url'],
    ['evalsha', 'url'],
  ])('a write names %s and stores nothing if the ACL lacks that command, connected by %s', async (command, kind) => {
    const redis = await forTest(startRedis());
    const url = `${await addUser(redis, '+select', `-${command}`)}/1`;
    const { node } = await openLogged(
      kind === 'url' ? url : writeClientModule(redis, 'ioredis', `new library('${url}')`),
    );
    await expect(begin(node, { n: 1 })).rejects.toThrow('rejected');
    expect(node.errorCounters.lastError?.text).toMatch(new RegExp(`^NOPERM .*'${command}'`));
    expect(await ask(redis, 'INFO', 'keyspace')).toBe('# Keyspace');
  });

  test("a sign-out everywhere ends only the sessions under the client's keyPrefix", async () => {
    const redis = await forTest(startRedis());
    const { node } = await openLogged(urlOf(redis));
    const id = await begin(node, { user: 'eve' });
    await useSession(writeClientModule(redis, 'ioredis', `new library('${urlOf(redis)}', { keyPrefix: 's[h]op*:' })`));
    expect(await read(node, id)).toEqual({ user: 'eve' });
  });

  test.each([
    ['a prefix', '?prefix=forum:', [secret]],
    ['other keys', '', [randomBytes(16)]],
  ])('an app with %s neither lists nor ends the sessions of another', async (_, query, keys) => {
    const redis = await forTest(startRedis());
    const [shop, forum] = [await openLogged(urlOf(redis)), await openLogged(urlOf(redis) + query, { keys })];
    const [id] = [await begin(shop.node, { user: 'eve' }), await begin(forum.node, { user: 'eve' })];
    expect(await forum.node.list(() => true)).toHaveLength(1);
    expect(await forum.node.endAll('user', () => true)).toBe(1);
    expect(await read((await openLogged(urlOf(redis))).node, id)).toEqual({ user: 'eve' });
    if (query !== '') expect(await ask(redis, 'KEYS', 'forum:limpet:{*')).not.toBe('');
    else await until(() => /other session keys/.test([...shop.log, ...forum.log].join()), 'the warning');
  });

  test('an app ends the sessions that it stored under a key which it has since replaced', async () => {
    const redis = await forTest(startRedis());
    const fresh = randomBytes(16);
    await begin((await openLogged(urlOf(redis))).node, { user: 'eve' });
    await until(async () => (await ask(redis, 'HLEN', 'limpet:apps')) === '1', 'the first key to be announced');
    await openLogged(urlOf(redis), { keys: [fresh, secret] });
    await until(async () => (await ask(redis, 'HLEN', 'limpet:apps')) === '2', 'both keys to be announced');
    const { node } = await openLogged(urlOf(redis), { keys: [fresh] });
    expect(await node.endAll('user', () => true)).toBe(1);
  });

  test.each([
    ['no password', '', ''],
    ['the password of the master', 'requirepass pw', ''],
    [
      'a user of their own',
      `user default off\nuser me on >p@w ${rulesFor('the user on the Sentinels').join(' ')}`,
      '&sentinelUsername=me&sentinelPassword=p%40w',
    ],
  ])('the master is found through Sentinels with %s', async (_, line, query) => {
    const master = await forTest(startRedis(['--requirepass', 'pw']));
    const sentinel = await forTest(
      startServer('redis-server', (port, folder) => {
        const monitor = `sentinel monitor shop 127.0.0.1 ${master.port} 1\nsentinel auth-pass shop pw`;
        writeFileSync(join(folder, 'sentinel.conf'), `port ${port}\nbind 127.0.0.1\n${line}\n${monitor}\n`);
        return ['sentinel.conf', '--sentinel'];
      }),
    );
    const url = `${urlOf(sentinel, ':pw@')}?sentinel=shop`;
    expect(await useSession(url + query)).toEqual([]);
    if (query !== '') await (await openLogged(url)).logged(/sentinelPassword/);
  });

  test('FLUSHDB signs everybody out only if it empties the database of the sessions', async () => {
    const redis = await forTest(startRedis());
    const { node } = await openLogged(`${urlOf(redis)}/1`);
    const [id, other] = [await begin(node, { n: 1 }), await begin(node, { n: 1 })];
    await redis.restart();
    await until(() => hasMarker(redis), 'the new connection');
    await ask(redis, '-n', '5', 'FLUSHDB');
    expect(await write(node, id, { n: 2 })).toBe('safe');
    await ask(redis, '-n', '1', 'FLUSHDB');
    expect([await read(node, other), await read(node, id)]).toEqual([null, null]);
  });

  test.each([
    ['ACL SETUSER default -client', /caching is off.*'client/],
    ['ACL SETUSER default -info', /caching is off.*'info'/],
    ['CONFIG SET tracking-table-max-keys 1', /caching is off.*tracking-table-max-keys/],
  ])('client-side caching is off after %s, the reason is given, and each read asks Redis', async (command, reason) => {
    const redis = await forTest(startRedis());
    await ask(redis, ...command.split(' '));
    const [{ node, logged }, other] = [await openLogged(urlOf(redis)), await openLogged(urlOf(redis))];
    const ids = await Promise.all(Array.from({ length: 20 }, () => begin(node, { n: 1 })));
    await logged(reason);
    await Promise.all(ids.map((id) => read(node, id)));
    for (const id of ids) await write(other.node, id, { n: 2 });
    for (const id of ids) expect(await read(node, id)).toEqual({ n: 2 });
  });

  test('client-side caching is used with the versions that the manual names', () => {
    const versions = ['', '6.0.20', '6.2.7', '6.2.8', '7.0.4', '7.0.5', '7.2.0', '10.0.0'];
    expect(versions.filter(hasNoLoopInScripts)).toEqual(['6.2.8', '7.0.5', '7.2.0', '10.0.0']);
  });
});

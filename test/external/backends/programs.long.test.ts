import { randomInt, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { Agent } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasProgram } from '../../../packages/session/testing/server.ts';
import { type Backend, endBackends } from '../../support/backends/backend.ts';
import { startDjangos, startNodeApps, startPhps } from '../../support/backends/scripts.ts';
import { kept, lost, throughADeath, withCookies } from '../../support/backends/users.ts';
import { keptConnections } from '../../support/client.ts';
import { endClusters, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';

const names = ['n1', 'n2'];
const hasPhp = hasProgram('php');
const hasDjango = hasProgram('django-admin');

/** Two nodes of a program, and what its pool has in the configuration file. */
interface Served {
  readonly backends: readonly Backend[];
  readonly pool: { readonly [key: string]: string };
}
const jsessionid = { stickiness: 'learn;cookie=JSESSIONID' };

async function startAll(): Promise<{ readonly [pool: string]: Served }> {
  const cookie = 'JSESSIONID';
  const express = await startNodeApps(names, 'express-app.mjs');
  const node = {
    express: { backends: express, pool: { preset: 'express' } },
    insert: { backends: express, pool: { stickiness: 'insert' } },
    hash: { backends: express, pool: { stickiness: 'hash;of=header;name=x-user' } },
    ip: { backends: express, pool: { stickiness: 'ip' } },
    aspnet: { backends: await startNodeApps(names, 'recorded-app.mjs'), pool: { preset: 'aspnet' } },
  };
  const php = hasPhp && {
    php: { backends: await startPhps(names), pool: { preset: 'php' } },
    'php-together': { backends: await startPhps(names, { cookie, sessions: temporaryFolder() }), pool: jsessionid },
  };
  const memory = { cookie, sessions: 'cache' } as const;
  const django = hasDjango && {
    django: { backends: await startDjangos(names, temporaryFolder()), pool: { preset: 'django' } },
    'django-memory': { backends: await startDjangos(names, temporaryFolder(), memory), pool: jsessionid },
  };
  return { ...node, ...php, ...django };
}

/** What a user of each pool saw when the node that served them was killed, and when it was back. */
const seen = new Map<string, readonly string[]>();

/** One Limpet in front of all of them, each in a pool with a host name of its own; all n1 are killed at once. */
beforeAll(async () => {
  const served = await startAll();
  const pools = Object.entries(served).map(([name, { backends, pool }]) => {
    const upstream = Object.fromEntries(backends.map((backend) => [backend.name, `http://127.0.0.1:${backend.port}`]));
    return [name, { hosts: [`${name}.example`], upstream, ...pool }];
  });
  const folder = temporaryFolder();
  const configuration = { slowStart: 0, pools: Object.fromEntries(pools) };
  writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify(configuration));
  const cluster = await startClusterForFile({ app: null, folder });

  /** Each from an address of their own, with a name of their own. */
  const comers = Object.keys(served).map((name) => () => {
    const localAddress = `127.${randomInt(256)}.${randomInt(256)}.${randomInt(2, 255)}`;
    const connections = keptConnections(new Agent({ keepAlive: true, localAddress }));
    return withCookies(cluster.url, { host: `${name}.example`, 'x-user': randomUUID() }, connections);
  });
  const dying = new Set(Object.values(served).flatMap(({ backends }) => backends.slice(0, 1)));
  const rows = await throughADeath([...dying], comers);
  for (const [at, name] of Object.keys(served).entries()) seen.set(name, rows[at] ?? []);
}, 180_000);

afterAll(async () => {
  endClusters();
  await endBackends();
});

test('a user of Express with sessions in memory stays at one process, and gets a new session after its death', () => {
  expect(seen.get('express')).toEqual(lost);
});

test('with insert, hash or ip, a user stays at one node, moves after its death, and does not move back', () => {
  expect(seen.get('insert')).toEqual(lost);
  expect(seen.get('hash')).toEqual(lost);
  expect(seen.get('ip')).toEqual(lost);
});

test('a user of a recorded ASP.NET app stays at one process, and gets a new session after its death', () => {
  expect(seen.get('aspnet')).toEqual(lost);
});

describe.skipIf(!hasPhp)('php', () => {
  test('keeps a user at the node with the session file, and begins a new session after its death', () => {
    expect(seen.get('php')).toEqual(lost);
  });

  test('keeps a user at one node by JSESSIONID, and with a shared folder keeps the session after its death', () => {
    expect(seen.get('php-together')).toEqual(kept);
  });
});

describe.skipIf(!hasDjango)('django', () => {
  test('keeps a user at one node, and with a database keeps the session after its death', () => {
    expect(seen.get('django')).toEqual(kept);
  });

  test('keeps a user at the process with the session by JSESSIONID, and begins a new session after its death', () => {
    expect(seen.get('django-memory')).toEqual(lost);
  });
});

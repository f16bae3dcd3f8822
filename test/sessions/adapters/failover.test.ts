import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  const app = fileURLToPath(new URL('../../apps/sessions/all.mjs', import.meta.url));
  cluster = await startClusterForFile({ app, nodes: 2 });
});
afterAll(() => endClusters());

interface Shown {
  readonly node: string;
  readonly name: string | null;
  readonly since: boolean;
  readonly cart: readonly (readonly [string, number])[] | null;
}

const nobody = { name: null, since: false, cart: null };

/** A browser that uses one of the apps. */
class User {
  readonly #app: string;
  readonly client = new Client(cluster.url);

  constructor(app: string) {
    this.#app = app;
  }

  async ask(method: string, path: string, cookie?: string): Promise<Shown> {
    const headers = { 'x-app': this.#app, ...(cookie !== undefined && { cookie }) };
    const response = await this.client.send(path, { method, headers });
    expect([path, response.status, response.body]).toEqual([
      path,
      expect.toBeOneOf([200, 201]),
      expect.stringContaining('{'),
    ]);
    return response.json<Shown>();
  }
}

const apps = [
  'express-session',
  'fastify',
  'fastify-session',
  'fastify-session-11.1',
  'hono',
  'koa',
  'koa3',
  'nest-express',
  'nest-fastify',
  'next',
];

/** Signed in, at `node` if given: a new session is born wherever its first request goes. */
async function signIn(app: string, node: string | null): Promise<{ user: User; node: string }> {
  for (let tries = 0; tries < 200; tries += 1) {
    const user = new User(app);
    const shown = await user.ask('POST', '/login/mia');
    expect([app, shown.name]).toEqual([app, 'mia']);
    if (node === null || shown.node === node) return { user, node: shown.node };
    user.client.close();
  }
  throw new Error(`no session of ${app} was born at ${node}`);
}

describe('every adapter', () => {
  test('keeps the user and the types over a kill, and then signs out', async () => {
    const users: { readonly app: string; readonly user: User }[] = [];
    let home: string | null = null;
    for (const app of apps) {
      expect([app, await new User(app).ask('GET', '/')]).toEqual([app, expect.objectContaining(nobody)]);
      const { user, node } = await signIn(app, home);
      home = node;
      await user.ask('POST', '/add/tea');
      expect([app, (await user.ask('POST', '/add/tea')).node]).toEqual([app, home]);
      users.push({ app, user });
    }

    await cluster.kill(home ?? '');
    for (const { app, user } of users) {
      const shown = await user.ask('GET', '/');
      expect([app, shown]).toEqual([app, expect.objectContaining({ name: 'mia', since: true, cart: [['tea', 2]] })]);
      const { cart } = await user.ask('POST', '/add/tea');
      expect([app, cart]).toEqual([app, [['tea', 3]]]);
      const cookie = user.client.cookieHeader;
      expect([app, await user.ask('POST', '/logout')]).toEqual([app, expect.objectContaining(nobody)]);
      expect([app, await user.ask('GET', '/', cookie)]).toEqual([app, expect.objectContaining(nobody)]);
      user.client.close();
    }
  });
});

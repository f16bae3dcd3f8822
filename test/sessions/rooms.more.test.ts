import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster, startClusterForFile } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/sessions/rooms.mjs', import.meta.url));
const flags = ['--stickiness', 'hash;of=query;name=room'];
/** Enough that some lie on each of two nodes. */
const rooms = Array.from({ length: 24 }, (_, at) => `r${at}`);

const visit = async (user: Client, path: string): Promise<{ node: string; visits?: number }> =>
  JSON.parse((await user.get(path)).body);

describe('with a hash for rooms and two nodes', () => {
  let cluster: SpawnedCluster;
  const nodeOf = async (room: string): Promise<string> =>
    (await visit(new Client(cluster.url), `/plain?room=${room}`)).node;
  beforeAll(async () => {
    cluster = await startClusterForFile({ app, nodes: 2, flags });
  });

  test("a user reaches each room's node, and keeps an adopted session", async () => {
    const path = '/adopted';
    const user = new Client(cluster.url);
    let visits = 1;
    await visit(user, path);
    const nodes = new Set<string>();
    for (const room of rooms) {
      const node = await nodeOf(room);
      nodes.add(node);
      expect(await visit(user, `${path}?room=${room}`)).toEqual({ node, visits: ++visits });
      expect(await visit(user, path)).toMatchObject({ visits: ++visits });
    }
    expect(nodes.size).toBe(2);
  });

  test.each(['/own', '/explicit'])(
    "%s refuses a room's request with the cause, and keeps the session",
    async (path) => {
      const user = new Client(cluster.url);
      await visit(user, path);
      for (const room of rooms) expect((await visit(user, `/plain?room=${room}`)).node).toBe(await nodeOf(room));
      expect((await user.get(`${path}?room=a`)).status).toBe(500);
      await waitUntil(() => cluster.output().includes("work only on the session's node"));
      expect(await visit(user, path)).toMatchObject({ visits: 2 });
    },
  );
});

test('session() works in a room of a single node', async () => {
  const user = new Client((await startCluster({ app, nodes: 1, flags })).url);
  await visit(user, '/own');
  expect(await visit(user, '/own?room=a')).toMatchObject({ visits: 2 });
});

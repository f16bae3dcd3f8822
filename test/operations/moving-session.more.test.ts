import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { hangMs, waitUntil } from '../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({
    app: fileURLToPath(new URL('../apps/slow-post.mjs', import.meta.url)),
    nodes: 2,
  });
});
afterAll(endClusters);

const waitForFile = (name: string) => waitUntil(() => existsSync(join(cluster.folder, name)), { what: name });

/** Runs a slow POST at the session's primary, and lets another tab write at the other node meanwhile. */
async function postWhileMoving(kind: string, route: string, isBack: boolean): Promise<unknown> {
  const [client, name] = [new Client(cluster.url), `${kind}-${route}-${isBack}`];
  const home = (await client.post(`/${kind}/set?name=user`)).json<{ node: string }>().node;
  const slow = client.post(`/${kind}/${route}?file=${name}`, '', { timeoutMs: hangMs });
  await waitForFile(`${name}.begun`);
  const away = home === 'n1' ? 'n2' : 'n1';
  await operate(cluster, 'move', client.cookieHeader, '--to', away);
  expect((await client.post(`/${kind}/set?name=theme`)).json()).toMatchObject({ node: away });
  if (isBack) await operate(cluster, 'move', client.cookieHeader, '--to', home);
  writeFileSync(join(cluster.folder, `${name}.go`), '');
  const { status } = await slow;
  const { session } = (await client.get(`/${kind}/`)).json();
  client.close();
  return { name, status, session };
}

test('keeps the changes of a slow POST and of another tab when the session moves away, and when it comes back', async () => {
  const cases = [
    ...['memory', 'store', 'own'].flatMap((kind) => [false, true].map((isBack) => [kind, 'import', isBack] as const)),
    ['memory', 'reload', true] as const,
  ];
  const results = await Promise.all(cases.map(([kind, route, isBack]) => postWhileMoving(kind, route, isBack)));
  const session = { user: true, theme: true, imported: true };
  expect(results).toEqual(cases.map(() => ({ name: expect.any(String), status: 200, session })));
});

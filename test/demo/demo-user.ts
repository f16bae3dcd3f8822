import { expect, onTestFinished } from 'vitest';
import { transfersMax } from '../../packages/demo/src/bank/transfer.ts';
import { Client } from '../support/client.ts';
import type { SpawnedCluster } from '../support/cluster.ts';
import { run, startDemo } from '../support/docs/readme-ideas.ts';

const pages = ['/overview', '/balance', '/transactions', '/transfer', '/preferences'];

async function submit(user: Client, path: string, fields: Record<string, string>): Promise<void> {
  const headers = { 'content-type': 'application/x-www-form-urlencoded' };
  expect((await user.post(path, String(new URLSearchParams(fields)), { headers })).status, path).toBe(303);
}

export async function signIn({ url }: SpawnedCluster, account = 'ann'): Promise<Client> {
  const user = new Client(url);
  onTestFinished(() => user.close());
  await submit(user, '/sign-in', { account });
  return user;
}

/** Fails for a user who has been signed out. */
export async function open(user: Client, path: string): Promise<string> {
  const { status, body } = await user.get(path);
  expect(status, path).toBe(200);
  return body;
}

export const findNode = async (user: Client): Promise<string> => JSON.parse(await open(user, '/api/me')).node;

/** Makes the largest session that the forms allow, and opens every page before and after a kill. */
export async function useEveryPage(cluster: SpawnedCluster, { survivesKill = true } = {}): Promise<void> {
  const longName = '海'.repeat(40);
  const user = await signIn(cluster, longName);
  const linked = [...(await open(user, '/overview')).matchAll(/<a href="(\/\w+)"/g)].map(([, path]) => path);
  expect(linked).toEqual(pages);
  await submit(user, '/preferences', { theme: 'light', amounts: 'comma', rows: '5' });
  for (let count = 0; count <= transfersMax; count += 1)
    await submit(user, '/transfer', { key: String(count).padEnd(64, 'k'), payee: longName, amount: '1.50' });
  for (const path of pages) await open(user, path);
  if (!survivesKill) return;
  await cluster.kill(await findNode(user));
  for (const path of pages) await open(user, path);
  expect(await open(user, '/transactions')).toContain('-1,50');
}

/** The same with a store on this port of loopback. `command` starts the demo, and ends with the store's host. */
export async function useEveryPageWith(command: string, port: number): Promise<void> {
  const cluster = await startDemo(`${command}:${port}`, 2);
  await useEveryPage(cluster);
  expect(await run(cluster, 'npm run status')).toContain(`127.0.0.1:${port}`);
  await run(cluster, 'npm stop');
}

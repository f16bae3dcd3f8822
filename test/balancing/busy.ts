// For the tests that keep the node of busy-app.mjs busy.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fetchOnce } from '../support/client.ts';
import type { SpawnedCluster } from '../support/cluster.ts';
import { fetchAdmin } from '../support/status.ts';
import { statusEveryMs, waitUntil } from '../support/wait-until.ts';

const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

export const busyApp = pathOf('busy-app.mjs');
export const tlsFlags = [
  '--tls-cert',
  pathOf('../fixtures/tls/one.cert.pem'),
  '--tls-key',
  pathOf('../fixtures/tls/one.key.pem'),
];

/** Blocks the event loop of the node that `get` reaches, until the result is called. */
export async function block(
  { folder }: SpawnedCluster,
  get: (path: string) => Promise<unknown>,
): Promise<() => Promise<unknown>> {
  const file = join(folder, randomUUID());
  const response = get(`/block?file=${file}`);
  await waitUntil(() => existsSync(file), { what: 'the app to block' });
  return () => {
    writeFileSync(`${file}.end`, '');
    return response;
  };
}

/** Sends a request on a connection of its own. */
export async function sendAlone({ url }: SpawnedCluster, target: string, cookie = ''): Promise<Socket> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
  await once(socket, 'connect');
  socket.write(`${target} HTTP/1.1\r\nhost: localhost\r\ncookie: ${cookie}\r\ncontent-length: 0\r\n\r\n`);
  return socket.resume();
}

/** The names with this prefix of the requests that the app has seen. */
export async function seenOf({ url }: SpawnedCluster, prefix: string): Promise<readonly string[]> {
  const { seen } = (await fetchOnce(url)).json() as { seen: string[] };
  return seen.filter((name) => name.startsWith(prefix));
}

export async function readMetric({ adminUrl }: SpawnedCluster, name: string): Promise<number> {
  const lines = (await fetchAdmin(adminUrl, '/metrics')).body.split('\n');
  return lines.reduce((sum, line) => sum + (line.startsWith(`${name}{`) ? Number(line.split(' ').at(-1)) : 0), 0);
}

export const untilInFlight = (at: SpawnedCluster, count: number): Promise<boolean> =>
  waitUntil(async () => (await readMetric(at, 'limpet_requests_in_flight')) === count, {
    what: `${count} requests in flight`,
    every: statusEveryMs,
  });

export const times = <T>(count: number, make: (at: number) => T): T[] =>
  Array.from({ length: count }, (_, at) => make(at));

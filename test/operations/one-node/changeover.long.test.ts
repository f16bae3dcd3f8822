import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/starting/editor.cjs', import.meta.url));

const mark = ({ folder }: SpawnedCluster, file: string): void => writeFileSync(join(folder, file), '');
const read = ({ folder }: SpawnedCluster, file: string): string => readFileSync(join(folder, file), 'utf8');

/** The versions in the order in which they have served. One that serves beside another appears many times. */
const turnsOf = (cluster: SpawnedCluster): string[] =>
  read(cluster, 'served')
    .split('\n')
    .filter((version, at, all) => version !== '' && version !== all[at - 1]);

/** Three users type into one document and count in their sessions, until the returned function is called. */
async function use(cluster: SpawnedCluster): Promise<() => Promise<{ lost: string[]; statuses: number[] }>> {
  const acknowledged: string[] = [];
  const statuses = new Set<number>();
  const lost: string[] = [];
  let [isOver, typed] = [false, 0];
  const edit = async (): Promise<void> => {
    const user = new Client(cluster.url);
    let [socket, count]: [WebSocket | null, number] = [null, 0];
    await waitUntil(async () => {
      if (socket === null || socket.readyState === WebSocket.CLOSED)
        socket = new WebSocket(cluster.url.replace('http', 'ws'))
          .on('error', (error) => lost.push(`a socket: ${error}`))
          .on('message', (word) => acknowledged.push(String(word)));
      if (socket.readyState === WebSocket.OPEN) socket.send(`w${typed++}`);
      const { status, body } = await user.post('/count');
      statuses.add(status);
      if (status === 200 && Number(body) !== ++count) lost.push(`count ${count}`);
      return isOver && socket.readyState === WebSocket.OPEN;
    });
    (socket as WebSocket | null)?.terminate();
    user.close();
  };
  const editing = Promise.all([edit(), edit(), edit()]);
  editing.catch(() => {});
  onTestFinished(() => {
    isOver = true;
  });
  await waitUntil(() => acknowledged.length > 9);
  return async () => {
    isOver = true;
    await editing;
    const saved = new Set(read(cluster, 'document').split(' '));
    return { lost: [...lost, ...acknowledged.filter((word) => !saved.has(word))], statuses: [...statuses].sort() };
  };
}

describe('a deploy of a single node with --over 0s', () => {
  test('waits for a slow POST but not for a download, and the versions never serve together', async () => {
    const cluster = await startCluster({ app, nodes: 1 });
    const end = await use(cluster);
    const [download, events] = await Promise.all([fetch(`${cluster.url}/download`), fetch(`${cluster.url}/events`)]);
    const eventsEnd = events.text().catch(() => '');
    const slow = fetch(`${cluster.url}/slow`, { method: 'POST' });
    await waitUntil(() => existsSync(join(cluster.folder, 'slow-began')));
    const deploy = operate(cluster, 'deploy', '--over', '0s');
    await waitUntil(() => cluster.events.some(({ event, node }) => event === 'node-ready' && node === 'n2'));
    const served = read(cluster, 'served').length;
    await waitUntil(() => read(cluster, 'served').length > served + 300);
    expect(turnsOf(cluster)).toEqual(['v1']);

    mark(cluster, 'end-slow');
    expect(await (await slow).text()).toBe('v1');
    await eventsEnd;
    await waitUntil(() => turnsOf(cluster).includes('v2'));
    mark(cluster, 'end-download');
    expect(await download.text()).toBe('begun v1');
    expect(await deploy).toMatch(/^v2 serves all users;/m);
    expect(await deploy).toMatch(/^note: with --over 0s, the new process starts while the old one still serves/m);
    expect(await deploy).not.toMatch(/warning/);
    expect(cluster.output()).not.toContain('broke off');
    expect([await end(), turnsOf(cluster)]).toEqual([{ lost: [], statuses: [200] }, ['v1', 'v2']]);
    expect((await cluster.status()).nodes.map(({ id }) => id)).toEqual(['n2']);
  });

  test('gives the second port to the new worker in the same step, although a download keeps the old one running', async () => {
    const port = await reservePort();
    const cluster = await startCluster({ app, nodes: 1, env: { SECOND_PORT: String(port) } });
    const greeting = async (socket: Socket): Promise<string> => String((await once(socket, 'data'))[0]);
    const open = connect(port, '127.0.0.1');
    expect(await greeting(open)).toBe('v1');
    const closed = once(open, 'close');
    const download = await fetch(`${cluster.url}/download`);
    const deploy = operate(cluster, 'deploy', '--over', '0s');
    await closed;
    await waitUntil(async () => (await (await fetch(`${cluster.url}/version`)).text()) === 'v2');
    const next = connect(port, '127.0.0.1');
    expect(await greeting(next)).toBe('v2');
    next.destroy();
    mark(cluster, 'end-download');
    expect(await download.text()).toBe('begun v1');
    await deploy;
  });
});

describe('a deploy that runs two processes in place of one', () => {
  test('warns of --over, --keep-old and a canary, and closes the sockets of the new version before a rollback', async () => {
    const cluster = await startCluster({ app, nodes: 1 });
    expect(await operate(cluster, 'deploy', '--over', '1s')).toMatch(/^warning: with --over, two processes will serve/);
    expect(await operate(cluster, 'deploy', '--keep-old', '1h', '--over', '0s')).toMatch(/^warning: with --keep-old/);
    const end = await use(cluster);
    await operate(cluster, 'rollback');
    expect([await end(), turnsOf(cluster)]).toEqual([{ lost: [], statuses: [200] }, ['v3', 'v2']]);
    await operate(cluster, 'scale', '2');
    await operate(cluster, 'canary', 'start', app, '--share', '5', '--name', 'side');
    await operate(cluster, 'scale', '1');
    expect(await operate(cluster, 'deploy')).toMatch(
      /^warning: with side running, .* first run limpet canary recall side/,
    );
  });
});

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { io, type Socket } from 'socket.io-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { killAll } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/sessions/socket-io-operations.mjs', import.meta.url));
const flags = ['--stickiness', 'none'];

interface ChatClient {
  readonly socket: Socket;
  readonly heard: string[];
}

/** `node`: connects again until it is at that node. */
async function connect(url: string, name: string, node?: string, path = '/socket.io'): Promise<ChatClient> {
  for (;;) {
    const socket = io(url, { path, auth: { name }, transports: ['websocket'], forceNew: true, reconnection: false });
    onTestFinished(() => void socket.close());
    const heard: string[] = [];
    socket.on('event', (value) => heard.push(JSON.stringify(value)));
    socket.on('ask', (value, reply) => reply(`${name} ${JSON.stringify(value)}`));
    socket.on('ping', (reply) => reply());
    const at = await socket.emitWithAck('node');
    if (node === undefined || at === node) return { socket, heard };
    socket.close();
  }
}

const run = ({ socket }: ChatClient, step: object): Promise<unknown> => socket.emitWithAck('run', step);

/** Six clients of one server, two at each node, and one client of the other server at each node. */
async function connectAll(url: string, nodes: readonly (string | undefined)[]) {
  const [clients, staff]: [ChatClient[], ChatClient[]] = [[], []];
  for (const [at, node] of [...nodes, ...nodes].entries()) clients.push(await connect(url, `c${at}`, node));
  for (const node of nodes) staff.push(await connect(url, 'staff', node, '/staff'));
  for (const client of clients) await waitUntil(async () => (await run(client, { name: 'count' })) === clients.length);
  return { clients, staff };
}

const room = fc.constantFrom('a', 'b', 'c');
const step = fc.record({
  by: fc.nat(5),
  name: fc.constantFrom('emit', 'ask', 'join', 'leave', 'list', 'count', 'remote', 'order', 'askLocal'),
  value: fc.constantFrom('plain', 'binary', 'error', 'converted', 'functions', 'proto', 'bigint'),
  to: fc.array(room, { maxLength: 2 }),
  except: fc.array(room, { maxLength: 1 }),
  room,
  isFromSocket: fc.boolean(),
});

describe("Limpet's adapter for socket.io", () => {
  test.each([
    ['without', {}],
    ['with', { RECOVERY: '1' }],
  ])('gives on three nodes what the default adapter gives in one process, %s recovery', async (_, env) => {
    const steps = await fc.sample(step, { numRuns: 300 });
    const play = async (url: string, nodes: readonly (string | undefined)[]) => {
      const { clients, staff } = await connectAll(url, nodes);
      const results: unknown[] = [];
      for (const one of steps) {
        const client = clients[one.by] as ChatClient;
        const result = await run(client, one);
        await client.socket.emitWithAck('settle');
        results.push({ step: one, result, heard: clients.map(({ heard }) => heard.splice(0)) });
      }
      clients[0]?.socket.emit('run', { name: 'disconnect' }, () => {});
      await waitUntil(() => clients.every(({ socket }) => !socket.connected));
      expect(staff.map(({ socket, heard }) => [socket.connected, heard])).toEqual(nodes.map(() => [true, []]));
      expect(await run(staff[0] as ChatClient, { name: 'count' })).toBe(3);
      return results;
    };
    const alone = spawn(process.execPath, [app], { env: { ...process.env, ...env, PORT: '0' } });
    onTestFinished(() => void alone.kill('SIGKILL'));
    const [, port] = String(await once(alone.stdout, 'data')).split(/\s/);
    const expected = await play(`http://127.0.0.1:${port}`, [undefined, undefined, undefined]);
    const cluster = await startCluster({ app, nodes: 3, flags, env });
    expect(await play(cluster.url, ['n1', 'n2', 'n3'])).toEqual(expected);
    expect(JSON.stringify(expected)).toContain('serialize a BigInt');
    expect(cluster.events.filter(({ event }) => event === 'died')).toEqual([]);
  });

  test('keeps the nodes alive whose listeners fail, and answers for a node that is killed', async () => {
    const cluster = await startCluster({ app, nodes: 3, flags });
    const ada = await connect(cluster.url, 'ada', 'n1');
    await expect.poll(() => run(ada, { name: 'peers' })).toEqual(['n2', 'n3']);
    await run(ada, { name: 'fail' });
    expect(await run(ada, { name: 'peers' })).toEqual(['n2', 'n3']);
    await waitUntil(() => cluster.output().includes("a listener of 'throw' has failed"));
    expect(cluster.events.filter(({ event }) => event === 'died')).toEqual([]);

    const pid = await cluster.kill('n2', 'SIGSTOP');
    const asked = ['list', 'ask', 'peers'].map((name) => run(ada, { name, value: 'functions' }));
    await ada.socket.emitWithAck('node');
    // The supervisor may have been first.
    killAll([pid]);
    expect(await Promise.all(asked)).toEqual([[['ada']], ['ada {}'], ['n3']]);
  });

  test('reaches the clients of a worker that a deploy has replaced, for as long as they are connected', async () => {
    const cluster = await startCluster({ app, nodes: 1, flags: [...flags, '--drain-time', '10m'] });
    // A drain closes the first WebSocket at once, and the second after half of its time.
    const [first, old] = [await connect(cluster.url, 'first'), await connect(cluster.url, 'old')];
    const polling = io(cluster.url, { transports: ['polling'], forceNew: true, reconnection: false });
    onTestFinished(() => void polling.close());
    await polling.emitWithAck('node');
    const deploy = operate(cluster, 'deploy', app, '--over', '1s');
    await waitUntil(() => !first.socket.connected);
    const fresh = await connect(cluster.url, 'fresh', 'n2');
    for (const client of [old, fresh]) {
      await expect.poll(() => run(client, { name: 'list' })).toEqual([['fresh'], ['old']]);
      expect(await run(client, { name: 'ask', value: 'functions' })).toEqual(['fresh {}', 'old {}']);
    }
    await waitUntil(() => !polling.connected);
    old.socket.off('ask').on('ask', () => old.socket.close());
    expect(await run(fresh, { name: 'ask', value: 'functions' })).toEqual(['fresh {}']);
    await deploy;
    expect(await run(fresh, { name: 'list' })).toEqual([['fresh']]);
  });
});

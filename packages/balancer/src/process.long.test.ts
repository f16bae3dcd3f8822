import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { request as httpRequest } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { type NodeId, nodeIdAt } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { balancerEntry, spawnBalancer } from '../testing/balancer-process.ts';
import { get, raw, TestCluster, until, type WorkerHandler } from '../testing/harness.ts';

const n1 = nodeIdAt(1);
const n2 = nodeIdAt(2);
let cluster: TestCluster;
const children: ChildProcess[] = [];
afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await cluster.close();
});

async function startProcess(handler?: WorkerHandler): ReturnType<typeof spawnBalancer> {
  cluster = new TestCluster({ nodes: 2 });
  await cluster.prepare(handler);
  return spawnBalancer(cluster);
}

/** Memory of a process in MB. */
describe('balancer process', () => {
  test('announces itself, serves, finishes running requests at a stop, and exits with 0', async () => {
    let finish = () => {};
    const { port, child } = await startProcess((request, response) => {
      if (request.url === '/slow') finish = () => response.end('done');
      else response.end('ok');
    });
    expect(cluster.told[0]).toMatchObject({ kind: 'hello', role: 'balancer', name: 'b1', incarnation: 1, seen: null });
    expect((await raw(port, get('/'))).body).toBe('ok');
    const slow = raw(port, 'GET /slow HTTP/1.1\r\nHost: a\r\n\r\n');
    await until(() =>
      [...cluster.workers.values()].some((worker) => worker.received.some((got) => got.url === '/slow')),
    );
    cluster.tell({ kind: 'stop', graceMs: 5_000 });
    // Stopped accepting: the descriptor here is closed too, so a connection is refused.
    await new Promise<void>((resolve) => {
      const attempt = () =>
        connect(port, '127.0.0.1')
          .on('error', () => resolve())
          .on('connect', function (this: { destroy(): void }) {
            this.destroy();
            setImmediate(attempt);
          });
      attempt();
    });
    const exit = once(child, 'exit');
    finish();
    expect((await slow).body).toBe('done');
    const [code] = await exit;
    expect(code).toBe(0);
  });

  test('fails no GET when a worker is killed under load', async () => {
    const { port } = await startProcess((_, response) => void response.end('n2'));
    // n1 becomes a process of its own, in the place of the one in this process.
    cluster.worker(n1).die();
    const path = join(cluster.folder, 'n1.1.http');
    await until(() => !existsSync(path));
    const worker = spawn(process.execPath, ['-e', workerSource, path], { stdio: ['ignore', 'pipe', 'inherit'] });
    children.push(worker);
    await once(worker.stdout, 'data');
    worker.on('exit', () =>
      cluster.publishWithout([n1], [{ node: n1, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null }]),
    );
    const responses = new Map<string, number>();
    const ask = async (node: NodeId): Promise<void> => {
      const cookie = `Cookie: JSESSIONID=${cluster.sessionAt(node)}`;
      for (let time = 0; time < 40; time++) {
        const response = await raw(port, get('/', [cookie]));
        const key = `${response.status} ${response.body}`;
        responses.set(key, (responses.get(key) ?? 0) + 1);
      }
    };
    const nodes = [n1, n1, n1, n2, n2, n1, n1, n2];
    const all = Promise.all(nodes.map(ask));
    await until(() => (responses.get('200 n1') ?? 0) > 20);
    worker.kill('SIGKILL');
    await all;
    expect([...responses.keys()].sort()).toEqual(['200 n1', '200 n2']);
  });

  test('lets neither sender of 200 MB get far ahead of its slow reader', async () => {
    const total = 200 * 1024 * 1024;
    const chunk = Buffer.alloc(256 * 1024, 1);
    let [sent, ahead] = [0, 0];
    const send = (to: Writable): Promise<void> =>
      pipeline(function* () {
        for (sent = 0; sent < total; sent += chunk.length) yield chunk;
      }, to);
    const readSlowly = async (from: Readable): Promise<number> => {
      let bytes = 0;
      for await (const part of from) {
        if (bytes % 2 ** 22 < part.length) await sleep(20);
        bytes += part.length;
        ahead = Math.max(ahead, sent - bytes);
      }
      return bytes;
    };
    const { port } = await startProcess(async (request, response) => {
      if (request.method === 'GET') return send(response);
      response.writeProcessing();
      response.end(String(await readSlowly(request)));
    });
    const [down] = await once(httpRequest({ port, host: '127.0.0.1' }).end(), 'response');
    expect(await readSlowly(down)).toBe(total);
    const upload = httpRequest({ port, host: '127.0.0.1', method: 'POST' });
    const [[up]] = await Promise.all([once(upload, 'response'), send(upload)]);
    expect(await text(up)).toBe(String(total));
    // The kernel's socket buffers hold a few megabytes.
    expect(ahead).toBeLessThan(total / 4);
  });

  test('serves by its last view without a supervisor, and reports that view to the next one', async () => {
    const { port } = await startProcess();
    await cluster.restartControl();
    expect((await raw(port, get('/'))).body).toBe('ok');
    await cluster.until('hello', 2);
    const hellos = cluster.told.filter((message) => message.kind === 'hello');
    expect(hellos[1]).toMatchObject({ seen: { term: 1, number: 1 } });
    await cluster.until('ready', 2);
  });

  test('refuses a supervisor with other keys, and finds the right one again', async () => {
    const { port } = await startProcess();
    await cluster.restartControl(new Uint8Array(16).fill(9));
    await cluster.until('proof');
    expect(cluster.told.filter((message) => message.kind === 'proof')).toEqual([{ kind: 'proof', proof: null }]);
    const { view } = cluster;
    cluster.publish({ ...view, number: 2, ring: [], members: {} });
    expect((await raw(port, get('/'))).body).toBe('ok');
    cluster.view = view;
    await cluster.restartControl();
    await cluster.until('ready', 2);
  });

  test('starts another balancer that serves on the same port and outlives it', async () => {
    const { port, child } = await startProcess();
    const run = { role: 'balancer', name: 'b2', incarnation: 1, sockets: cluster.folder };
    const env = { ...process.env, LIMPET_RUN: JSON.stringify(run) } as { readonly [name: string]: string };
    const program = {
      file: process.execPath,
      argv: [balancerEntry],
      cwd: cluster.folder,
      env,
      log: `${cluster.folder}/b2.log`,
    };
    cluster.tell({ kind: 'spawn', sequence: 7, program });
    await cluster.until('spawned');
    const spawned = cluster.told.find((message) => message.kind === 'spawned');
    expect(spawned).toMatchObject({ sequence: 7, pid: expect.any(Number), why: '' });
    await cluster.until('ready', 2);
    const gone = once(child, 'exit');
    child.kill('SIGKILL');
    await gone;
    expect((await raw(port, get('/'))).body).toBe('ok');
    process.kill(Number(spawned?.kind === 'spawned' && spawned.pid), 'SIGKILL');
  });

  test('reports why it cannot start a program that does not exist', async () => {
    await startProcess();
    const program = { file: '/nowhere/node', argv: [], cwd: cluster.folder, env: {}, log: `${cluster.folder}/b2.log` };
    cluster.tell({ kind: 'spawn', sequence: 8, program });
    await cluster.until('spawned');
    const spawned = cluster.told.find((message) => message.kind === 'spawned');
    expect(spawned).toMatchObject({ sequence: 8, pid: null, why: expect.stringContaining('ENOENT') });
  });
});

const workerSource = `
require('node:http').createServer((request, response) => {
  response.setHeader('limpet-request', request.headers['limpet-request']);
  response.setHeader('limpet-view', request.headers['limpet-view']);
  setTimeout(() => response.end('n1'), 2);
}).listen(process.argv[1], () => console.log('ready'));
`;

import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { type Lane, nodeIdAt } from '@limpet/core';
import { Client } from 'undici';
import { expect, onTestFinished, test } from 'vitest';
import { spawnBalancer } from '../../packages/balancer/testing/balancer-process.ts';
import { TestCluster, type WorkerHandler } from '../../packages/balancer/testing/harness.ts';
import { poolOf } from '../../packages/balancer/testing/test-upstream.ts';

/**
 * Counts what a balancer process allocates, by V8's statistics of dead objects. The optimizer is off, so that it cannot hide an allocation, and the
 * young generation is so large that nothing is collected before it is counted.
 */

const requests = 1_000;
/** Allowed of each of the `kinds`, for the balancer's periodic checks and reports. An idle one makes about 40 closures a second. */
const periodicPerSecond = 60;
const flags = [
  ...['--no-opt', '--no-maglev', '--min-semi-space-size=64', '--max-semi-space-size=64'],
  ...['--no-memory-reducer', '--no-incremental-marking', '--trace-gc-object-stats', '--expose-gc'],
  '--import=data:text/javascript,process.on("SIGUSR2", () => gc()).on("SIGQUIT", () => process.exit())',
];
const kinds = {
  strings: /STRING/,
  closures: /^JS_\w*FUNCTION_TYPE/,
  sets: /^JS_(SET|MAP)_TYPE/,
};
const statistic = /"id": (\d+), "key": "dead", "type": "instance_type_data", .*?_name": "(\w+)", .*?"count": (\d+)/g;

const app: WorkerHandler = (request, response) => {
  request.resume().on('end', () => {
    response
      .setHeader('Cache-Control', 'no-cache')
      .setHeader('Content-Type', 'text/plain')
      .setHeader('ETag', `"${request.url}"`);
    if (request.url?.startsWith('/missing')) response.statusCode = 404;
    if (request.url?.startsWith('/chunks')) response.write('in ');
    response.end(request.url);
  });
};

/** No two requests have the same target, and none has the lines of the one before. */
async function load(client: Client, cookie: string, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const path = `${['/page', '/missing', '/chunks'][at % 3]}/${at}?q=${at}`;
    const headers = { cookie, 'user-agent': 'browser', accept: `text/${at}`, referer: `http://a/${at}` };
    const { body } = await client.request({
      path,
      headers,
      ...(at % 2 ? { method: 'POST', body: 'a=1' } : { method: 'GET' }),
    });
    expect(await body.text()).toContain(path);
  }
}

/** For each request, of each kind. `output`: the file that the process prints to. */
async function countAllocations(
  child: ChildProcess,
  client: Client,
  cookie: string,
  output: string,
): Promise<Record<string, number>> {
  await load(client, cookie, 30);
  const beganMs = performance.now();
  for (const count of [requests, 2]) {
    child.kill('SIGUSR2');
    await load(client, cookie, count);
  }
  const periodic = (periodicPerSecond * (performance.now() - beganMs)) / 1_000;
  child.kill('SIGQUIT');
  await once(child, 'close');
  const found = [...readFileSync(output, 'latin1').matchAll(statistic)];
  const last = found.filter(([, collection]) => collection === found.at(-1)?.[1]);
  const countOf = (types: RegExp) =>
    last.reduce((sum, [, , type = '', count]) => sum + (types.test(type) ? Number(count) : 0), 0);
  const made = Object.entries(kinds).map(([kind, types]) => [kind, (countOf(types) - periodic) / requests]);
  const [promises, buffers] = [/PROMISE_TYPE/, /^JS_ARRAY_BUFFER_TYPE/].map((types) => countOf(types) / requests);
  return { ...Object.fromEntries(made), promises, buffers };
}

async function allocationsOf(user: 'session' | 'anonymous' | 'external', lane: Lane): Promise<Record<string, number>> {
  const upstream = createServer(app).listen(0, '127.0.0.1');
  await once(upstream, 'listening');
  const url = `http://127.0.0.1:${(upstream.address() as AddressInfo).port}`;
  const pool = poolOf([], {
    upstreams: [{ name: 'n1', url, weight: 1, requestsMax: null }],
    stickiness: [{ kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' }],
  });
  const cluster = new TestCluster({ welcome: { lane, ...(user === 'external' && { pools: [pool] }) } });
  await cluster.prepare(app);
  // V8 does not wait for a pipe that is full.
  const output = join(cluster.folder, 'statistics');
  const fd = openSync(output, 'w');
  const { port, child } = await spawnBalancer(cluster, flags, fd);
  closeSync(fd);
  const client = new Client(`http://127.0.0.1:${port}`);
  onTestFinished(async () => {
    await client.destroy();
    await cluster.close();
    upstream.close();
  });
  const { headers, body } = await client.request({ method: 'GET', path: '/' });
  await body.dump();
  const own = {
    session: `JSESSIONID=${cluster.sessionAt(nodeIdAt(1))}`,
    anonymous: 'a=1',
    external: `${headers['set-cookie']}`.split(';')[0],
  };
  return countAllocations(child, client, `theme=dark; ${own[user]}`, output);
}

test.each(['session', 'anonymous', 'external'] as const)(
  'a request in the fast lane allocates no string, closure, promise or set: %s',
  async (user) => {
    const { buffers, ...others } = await allocationsOf(user, 'auto');
    // Each read from the client has a buffer, so the count covers all requests.
    expect(buffers).toBeGreaterThan(0.9);
    for (const [kind, each] of Object.entries(others)) expect.soft(each, kind).toBeLessThan(0.1);
  },
);

test('the same count finds strings, closures and promises in the careful lane', async () => {
  const { strings, closures, promises } = await allocationsOf('session', 'careful');
  expect(Math.min(strings ?? 0, closures ?? 0, promises ?? 0)).toBeGreaterThan(0.5);
});

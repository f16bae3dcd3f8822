import { once } from 'node:events';
import { copyFileSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { attempt } from '@limpet/core';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  const folder = temporaryFolder();
  copyFileSync(new URL('raw-server.cjs', import.meta.url), join(folder, 'server.cjs'));
  writeFileSync(join(folder, 'notes'), '');
  cluster = await startClusterForFile({ app: 'node server.cjs', folder, nodes: 2, flags: ['--as-is'] });
});
afterAll(() => endClusters());

const notesOf = (start: string): readonly string[] =>
  readFileSync(join(cluster.folder, 'notes'), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith(start));

const open = () => connect(Number(new URL(cluster.url).port), '127.0.0.1').on('error', () => {});

/** The TCP sockets that the relays have open. The balancer reaches them by Unix sockets. */
async function countRelaySockets(): Promise<number> {
  const names = (await cluster.status()).nodes.flatMap(({ pid }) =>
    readdirSync(`/proc/${pid}/fd`).map((fd) => attempt(() => readlinkSync(`/proc/${pid}/fd/${fd}`), '')),
  );
  const unix = readFileSync('/proc/net/unix', 'latin1');
  return names.filter((name) => name.startsWith('socket:') && !unix.includes(` ${name.slice(8, -1)}`)).length;
}

const uploads = fc.record({
  status: fc.constantFrom(200, 202, 303, 401, 413, 500),
  reading: fc.constantFrom('read', 'paused'),
  ending: fc.constantFrom('whole', 'whole', 'closed', 'reset', 'cut', 'endless'),
  bytes: fc.constantFrom(2_000, 60_000, 300_000, 5_000_000),
  isChunked: fc.boolean(),
  client: fc.constantFrom('sends all', 'leaves', 'resets', 'leaves at once'),
});

/** Sends half of a body, waits for the first byte of the response or the connection's end, and goes on as the client does. */
async function upload(one: typeof uploads extends fc.Arbitrary<infer Upload> ? Upload : never): Promise<void> {
  const socket = open();
  const closed = new Promise((resolve) => socket.once('close', resolve));
  const half = 'x'.repeat(one.bytes / 2);
  const piece = one.isChunked ? `${half.length.toString(16)}\r\n${half}\r\n` : half;
  const framing = one.isChunked ? 'Transfer-Encoding: chunked' : `Content-Length: ${one.bytes}`;
  const write = (text: string) => new Promise((resolve) => socket.write(text, resolve));
  const responded = Promise.race([new Promise((resolve) => socket.once('data', resolve)), closed]);
  await write(`POST /${one.status}/${one.reading}/${one.ending} HTTP/1.1\r\nHost: a\r\n${framing}\r\n\r\n${piece}`);
  if (one.client !== 'leaves at once') await responded;
  if (one.client === 'sends all') await write(one.isChunked ? `${piece}0\r\n\r\n` : piece);
  if (one.client === 'resets' && !socket.destroyed) socket.resetAndDestroy();
  else socket.destroy();
}

describe('the relay of --as-is, behind a worker', () => {
  test.skipIf(process.platform !== 'linux')('keeps no connection to the command, however both bodies end', async () => {
    const { nodes } = await cluster.status();
    for (const batch of await fc.sample(fc.array(uploads, { minLength: 40, maxLength: 40 }), { numRuns: 4 }))
      await Promise.all(batch.map(upload));
    await waitUntil(async () => (await countRelaySockets()) === 0, { what: "the end of the relays' connections" });
    expect((await cluster.status()).nodes.map(({ pid }) => pid)).toEqual(nodes.map(({ pid }) => pid));
  });

  test('lets a GET run twice at most if the command breaks its connection, used or new', async () => {
    const { headers } = await fetchOnce(`${cluster.url}/200/read/whole`);
    const options = { headers: { cookie: String(headers['set-cookie']).split(';')[0] ?? '' } };
    const ask = (path: string) => fetchOnce(cluster.url + path, options);
    const first = await ask('/break/used');
    // The first attempt finds no idle connection, and other requests leave one for the retry.
    let isOver = false;
    const second = ask('/break/new').finally(() => {
      isOver = true;
    });
    await waitUntil(() => notesOf('break new').length > 0);
    while (!isOver) await ask('/200/read/whole');
    expect([first.outcome, (await second).outcome]).toEqual(['unknown', 'unknown']);
    expect([notesOf('break used').length, notesOf('break new').length]).toEqual([2, 2]);
  });

  test("passes on a whole import that the command accepts, after a longer pause than Node's server allows", async () => {
    const [socket, bytes] = [open(), 30_000_000];
    socket.write(`POST /import/7500 HTTP/1.1\r\nHost: a\r\nContent-Length: ${bytes}\r\n\r\n`);
    socket.write(Buffer.alloc(bytes));
    expect(String((await once(socket, 'data'))[0])).toContain(' 202 ');
    expect(await waitUntil(() => notesOf('import')[0])).toBe(`import ${bytes}`);
    socket.destroy();
  });

  test.skipIf(process.platform !== 'linux')('is not ready while its command accepts no connection', async () => {
    writeFileSync(join(cluster.folder, 'broken'), '');
    const { code } = await runLimpet(['restart', '--run-dir', cluster.runDir]);
    expect([code, (await fetchOnce(`${cluster.url}/200/read/whole`)).status]).toEqual([1, 200]);
  });
});

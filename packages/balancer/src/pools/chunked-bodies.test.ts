import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, test } from 'vitest';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf, type TestUpstream } from '../../testing/test-upstream.ts';
import { ChunkedBodies } from '../http/chunked-bodies.ts';
import { liveBodyMs } from '../limits/limits.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

const bufferChunked = 1024 * 1024;

const runUpstream = (name = 'n1'): Promise<TestUpstream> =>
  rig.run(name, ({ headers }, response) => void response.end(headers['content-length'] ?? 'chunked'));

/** Sends two chunks, and returns the response's status and body. */
async function post(port: number, half: number, pauseMs = 0): Promise<string> {
  const sent = request({ host: '127.0.0.1', port, method: 'POST', agent: false }).on('error', () => {});
  const responded = once(sent, 'response');
  sent.write('a'.repeat(half));
  await sleep(pauseMs);
  sent.end('b'.repeat(half));
  const [response] = (await responded) as [IncomingMessage];
  return `${response.statusCode} ${Buffer.concat(await response.toArray())}`;
}

describe('a pool that buffers chunked bodies', () => {
  test.each([
    ['a slow body', 10, 2 * liveBodyMs],
    ['a body of the largest size', bufferChunked / 2, 0],
  ])('sends %s whole, with its length', async (_, half, pauseMs) => {
    const n1 = await runUpstream();
    const [port] = await rig.serve([poolOf([n1], { bufferChunked })]);
    expect(await post(port, half, pauseMs)).toBe(`200 ${2 * half}`);
    expect(String(n1.received[0]?.body) === 'a'.repeat(half) + 'b'.repeat(half)).toBe(true);
  });

  test('refuses a larger body before the upstream has seen it', async () => {
    const n1 = await runUpstream();
    const [port] = await rig.serve([poolOf([n1], { bufferChunked })]);
    expect(await post(port, bufferChunked / 2 + 1)).toMatch(/^413 /);
    expect(n1.received).toEqual([]);
  });

  test('responds if the upstream breaks the connection during the upload', async () => {
    const n1 = await rig.run('n1', () => {});
    n1.server.on('connection', (socket) => socket.once('data', () => socket.destroy()));
    const [port] = await rig.serve([poolOf([n1], { bufferChunked: 32 * bufferChunked })]);
    expect(await post(port, 8 * bufferChunked)).toMatch(/^502 /);
  });
});

test('any other pool streams a long chunked body', async () => {
  const [port] = await rig.serve([poolOf([await runUpstream()])]);
  expect(await post(port, 100_000)).toBe('200 chunked');
});

test('buffered bodies share their memory, and have it until they are released', async () => {
  const bodies = new ChunkedBodies(150);
  const kindOf = async (owner: object): Promise<string> => {
    const source = { stream: Readable.from([Buffer.alloc(50)]), isWhole: true, bytesRead: 0 };
    const body = { kind: 'long', prefix: Buffer.alloc(50), source, length: null, bytesMax: 100 } as const;
    return (await bodies.complete(owner, body)).kind;
  };
  const first = {};
  expect([await kindOf(first), await kindOf({})]).toEqual(['long', 'full']);
  bodies.release(first);
  expect(await kindOf({})).toBe('long');
});

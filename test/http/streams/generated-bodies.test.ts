/** Large bodies for many clients at once, of which some are slow and some leave. Reused memory is overwritten as soon as it is free. */
import { createCipheriv } from 'node:crypto';
import { once } from 'node:events';
import { createServer, get, type IncomingHttpHeaders, type IncomingMessage, type ServerResponse } from 'node:http';
import type { ClientHttp2Session } from 'node:http2';
import { get as getSecure } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { brotliDecompressSync, constants, gunzipSync } from 'node:zlib';
import type { Welcome } from '@limpet/config';
import * as fc from 'fast-check';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { type ByteSink, lender } from '../../../packages/balancer/src/connection/lent-buffers.ts';
import { ResponseReader } from '../../../packages/balancer/src/upstream/response-reader.ts';
import { TestCluster } from '../../../packages/balancer/testing/harness.ts';
import { poolOf, TestUpstream } from '../../../packages/balancer/testing/test-upstream.ts';
import { Relay } from '../../../packages/relay/src/relay.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { connectHttp2, http2Welcome } from '../rig/http2-rig.ts';

const seed = Number(process.env['LIMPET_FUZZ_SEED'] ?? 1);
const clientsAtOnce = 24;
const waves = Number(process.env['LIMPET_BODY_WAVES'] ?? 3);
/** More than the kernel buffers for a client that does not read. */
const stallingBytes = 6_000_000;
const scriptBytes = 400_000;
/** Each body is another part of these bytes. */
const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(7_000_000));

const plans = fc.record({
  from: fc.nat(1_000_000),
  bytes: fc.oneof(fc.nat(140_000), fc.nat(900_000), fc.constantFrom(32_768, 65_536, 65_537, 131_072, stallingBytes)),
  type: fc.constantFrom('image/jpeg', 'image/jpeg', 'image/jpeg', 'text/plain', 'text/javascript'),
  hasLength: fc.boolean(),
  writeBytes: fc.constantFrom(3_001, 16_384, 40_000, 65_536, 1_000_000),
  client: fc.constantFrom('quick', 'quick', 'slow', 'stalling', 'leaving', 'stalling and leaving'),
  isCut: fc.constantFrom(false, false, false, false, false, true),
});
type Plan = typeof plans extends fc.Arbitrary<infer Value> ? Value : never;

/** Most scripts are the same file, which the balancer gets to know. The others differ from it after their first half. */
function bodyOf({ from, bytes, type }: Plan): Buffer {
  if (type === 'image/jpeg') return noise.subarray(from, from + bytes);
  if (type === 'text/plain') return noise.subarray(from, from + (bytes % 500_000));
  const [half, restAt] = [scriptBytes / 2, from % 4 === 0 ? from : 0];
  return Buffer.concat([noise.subarray(0, half), noise.subarray(restAt, restAt + half)]);
}

function app(request: IncomingMessage, response: ServerResponse): void {
  const plan: Plan = JSON.parse(String(request.headers['x-plan']));
  const body = bodyOf(plan);
  response.setHeader('content-type', plan.type).setHeader('x-from', plan.from);
  if (plan.hasLength || plan.type === 'text/javascript') response.setHeader('content-length', body.length);
  const sent = plan.isCut ? body.subarray(0, body.length >> 1) : body;
  for (let at = 0; at < sent.length; at += plan.writeBytes) response.write(sent.subarray(at, at + plan.writeBytes));
  if (plan.isCut) response.write('', () => response.destroy());
  else response.end();
}

interface Download {
  readonly headers: IncomingHttpHeaders;
  readonly stream: Readable;
}
type Open = (headers: Record<string, string>) => Promise<Download>;

const overHttp1 =
  (port: number, more: Record<string, string> = {}, send = get): Open =>
  async (headers) => {
    const options = { host: '127.0.0.1', port, rejectUnauthorized: false, headers: { host: 'a', ...headers, ...more } };
    const [stream] = (await once(send(options), 'response')) as [IncomingMessage];
    return { headers: stream.headers, stream };
  };

function connectForTest(port: number): ClientHttp2Session {
  const session = connectHttp2(port);
  onTestFinished(() => session.destroy());
  return session;
}

const overHttp2 =
  (sessionOf: () => ClientHttp2Session): Open =>
  async (fields) => {
    const stream = sessionOf().request({ ':path': '/', ...fields });
    const [headers] = await once(stream, 'response');
    return { headers, stream };
  };

async function startBalancer(welcome: Partial<Welcome> = {}): Promise<number> {
  const cluster = new TestCluster({ nodes: welcome.pools ? 0 : 1, welcome });
  onTestFinished(() => cluster.close());
  return cluster.start(app);
}

async function startUpstream(): Promise<TestUpstream> {
  const upstream = await new TestUpstream('app', app).listen();
  onTestFinished(() => upstream.die());
  return upstream;
}

async function startRelay(): Promise<number> {
  const port = { number: (await startUpstream()).port, host: '127.0.0.1', untilOpen: async () => {} };
  const cut = (request: IncomingMessage): void => void request.socket.destroy();
  const worker = { giveBack: cut, failRequest: cut, isRetry: () => false, settings: { deadlineMs: 600_000 } };
  const relay = new Relay(port, worker, () => {});
  const front = createServer((request, response) => relay.request(request, response));
  onTestFinished(() => {
    relay.close();
    front.close().closeAllConnections();
  });
  await once(front.listen(0, '127.0.0.1'), 'listening');
  return (front.address() as AddressInfo).port;
}

const site = { ...http2Welcome, compress: true };
/** A hop-by-hop field sends a request to the careful lane. */
const careful = { te: 'trailers' };
const ways = {
  'the fast lane': async () => overHttp1(await startBalancer()),
  'the careful lane': async () => overHttp1(await startBalancer(), careful),
  'the fast lane with TLS and compression': async () => overHttp1(await startBalancer(site), {}, getSecure),
  'the careful lane with TLS and compression': async () => overHttp1(await startBalancer(site), careful, getSecure),
  'a connection of HTTP/2 for each client': async () => {
    const port = await startBalancer(site);
    return overHttp2(() => connectForTest(port));
  },
  'one connection of HTTP/2': async () => {
    const session = connectForTest(await startBalancer(site));
    return overHttp2(() => session);
  },
  'a pool': async () =>
    overHttp1(await startBalancer({ pools: [poolOf([await startUpstream()])], hasNodes: false, compress: true })),
  'the relay': async () => overHttp1(await startRelay()),
};

async function read(stream: Readable, { client, from }: Plan, chunks: Buffer[]): Promise<void> {
  stream.on('error', () => {});
  if (client.startsWith('stalling')) await sleep(100);
  for await (const chunk of stream) {
    chunks.push(chunk);
    if (client.endsWith('leaving') && chunks.length > from % 8) break;
    if (client === 'slow' && chunks.length < 40) await sleep(1);
  }
}

function decode(bytes: Buffer, coding: string | undefined): Buffer {
  if (coding === 'br') return brotliDecompressSync(bytes, { finishFlush: constants.BROTLI_OPERATION_FLUSH });
  return coding === 'gzip' ? gunzipSync(bytes, { finishFlush: constants.Z_SYNC_FLUSH }) : bytes;
}

/** What is wrong with the response, if anything. */
async function findFault(open: Open, plan: Plan): Promise<string | null> {
  const chunks: Buffer[] = [];
  const download = await open({ 'x-plan': JSON.stringify(plan), 'accept-encoding': 'gzip, br' }).catch(() => null);
  // A response that is cut early may never begin, or be replaced by an error page.
  if (download?.headers['x-from'] === undefined) {
    download?.stream.destroy();
    return plan.isCut ? null : 'no response';
  }
  const { headers, stream } = download;
  await read(stream, plan, chunks).catch(() => {});
  const [got, wanted] = [decode(Buffer.concat(chunks), headers['content-encoding']), bodyOf(plan)];
  if (headers['x-from'] !== String(plan.from) || !got.equals(wanted.subarray(0, got.length))) return 'other bytes';
  return got.length === wanted.length || plan.isCut || plan.client.endsWith('leaving') ? null : 'too few bytes';
}

async function findFaults(open: Open): Promise<string[]> {
  const faults: string[] = [];
  for (let wave = 0; wave < waves; wave += 1) {
    const drawn = await fc.sample(fc.noBias(plans), { seed: 1_000 * seed + wave, numRuns: clientsAtOnce });
    const found = await Promise.all(drawn.map((plan) => findFault(open, plan)));
    faults.push(...found.flatMap((fault, at) => (fault === null ? [] : `${fault}: ${JSON.stringify(drawn[at])}`)));
  }
  return faults;
}

let returns = 0;

beforeEach(() => {
  returns = 0;
  const giveBack = lender.giveBack.bind(lender);
  vi.spyOn(lender, 'giveBack').mockImplementation((buffer) => {
    returns += 1;
    giveBack(buffer.fill('!'));
  });
  const { readBorrowed } = ResponseReader.prototype;
  vi.spyOn(ResponseReader.prototype, 'readBorrowed').mockImplementation(function (this: ResponseReader, bytes, length) {
    const fault = readBorrowed.call(this, bytes, length);
    bytes.fill('?', 0, length);
    return fault;
  });
});
afterEach(() => vi.restoreAllMocks());

test.each(Object.entries(ways))('gives each client its own bytes through %s', async (_, start) => {
  expect(await findFaults(await start())).toEqual([]);
  expect(returns).toBeGreaterThan(100);
});

test.each(['the fast lane', 'the careful lane', 'one connection of HTTP/2', 'the relay'] as const)(
  'notices a buffer that returns a turn after its write has begun in %s',
  async (way) => {
    const hasty = (sink: ByteSink): ByteSink => ({
      destroyed: false,
      write(bytes, written) {
        setImmediate(() => written?.());
        return sink.write(bytes);
      },
    });
    const write = lender.write.bind(lender);
    vi.spyOn(lender, 'write').mockImplementation((sink, ...rest) => write(hasty(sink), ...rest));
    const open = await ways[way]();
    const photo = { from: 0, bytes: stallingBytes, type: 'image/jpeg', hasLength: true, writeBytes: 65_536 } as const;
    // On a busy machine, the client may begin to read before the kernel's buffers are full.
    const fault = await waitUntil(() => findFault(open, { ...photo, client: 'stalling', isCut: false }));
    expect(fault).toBe('other bytes');
  },
);

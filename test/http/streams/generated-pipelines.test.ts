/** Pipelined requests, cut at random points, for an app that responds slowly. Every byte is compared, at the app and at the client. */
import { createCipheriv } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect as connectTls } from 'node:tls';
import type { Welcome } from '@limpet/config';
import { keepRequestBody } from '@limpet/system';
import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../../packages/balancer/testing/harness.ts';
import { http2Welcome } from '../rig/http2-rig.ts';
import { readResponses } from '../rig/strict-reader.ts';

/** The fast lane over TCP gets four times as many, because few pipelines fill the buffers just when it hands their connection over. */
const pipelineCount = Number(process.env['LIMPET_FUZZ_CASES'] ?? 10);
const clientsAtOnce = 10;
const bytesMax = 300_000;
/** Each body is another part of these bytes. */
const noise = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(4 * bytesMax));

const bodies = fc.record({
  from: fc.nat(noise.length - bytesMax),
  bytes: fc.oneof(fc.nat(2_000), fc.nat(bytesMax), fc.nat(bytesMax), fc.constantFrom(0, 16_384, 65_536, bytesMax)),
  /** Null: the body has a Content-Length. */
  chunkBytes: fc.constantFrom(null, null, null, 997, 40_000, bytesMax),
});
const exchanges = fc.record({
  upload: fc.option(bodies, { freq: 3 }),
  download: bodies,
  delayMs: fc.constantFrom<number>(0, 5, 30),
  /** The app responds first, and reads the upload after its delay. */
  isEarly: fc.constantFrom(false, false, false, true),
});
/** The fast lane serves such a request itself, and the following ones pile up behind it. */
const slowGets = exchanges.map((exchange) => ({ ...exchange, upload: null, delayMs: 100, isEarly: false }));
const pipelines = fc.record({
  exchanges: fc
    .tuple(fc.oneof(exchanges, slowGets, slowGets), fc.array(exchanges, { minLength: 1, maxLength: 5 }))
    .map(([first, rest]) => [first, ...rest]),
  /** In millionths of the pipeline's length. */
  cuts: fc.array(fc.nat(1_000_000), { maxLength: 6 }),
  pauseMs: fc.constantFrom(1, 1, 15),
});
type ValueOf<T> = T extends fc.Arbitrary<infer Value> ? Value : never;
type Body = ValueOf<typeof bodies>;
type Exchange = ValueOf<typeof exchanges>;
type Pipeline = ValueOf<typeof pipelines>;

/** The app's last write comes after the balancer has the whole response, and before the app has read the upload. */
const earlyDownloads: readonly Pipeline[] = [180_000, 220_000, 260_000].map((bytes) => ({
  exchanges: [
    {
      upload: { from: 0, bytes, chunkBytes: null },
      download: { from: 1, bytes: bytesMax, chunkBytes: null },
      delayMs: 30,
      isEarly: true,
    },
  ],
  cuts: [],
  pauseMs: 1,
}));

const textOf = (body: Body | null): string => (body ? noise.toString('latin1', body.from, body.from + body.bytes) : '');

function chunksOf(body: Body): string[] {
  const [text, size] = [textOf(body), body.chunkBytes ?? bytesMax];
  return Array.from({ length: Math.ceil(text.length / size) }, (_, at) => text.slice(at * size, (at + 1) * size));
}

function requestOf(exchange: Exchange, path: string): string {
  const { upload } = exchange;
  const head = `${upload ? 'POST' : 'GET'} ${path} HTTP/1.1\r\nHost: a\r\nX-Plan: ${JSON.stringify(exchange)}\r\n`;
  if (upload === null) return `${head}\r\n`;
  if (upload.chunkBytes === null) return `${head}Content-Length: ${upload.bytes}\r\n\r\n${textOf(upload)}`;
  const chunks = [...chunksOf(upload), ''].map((chunk) => `${chunk.length.toString(16)}\r\n${chunk}\r\n`);
  return `${head}Transfer-Encoding: chunked\r\n\r\n${chunks.join('')}`;
}

interface Upload {
  readonly path: string;
  /** Null: the body was cut. */
  readonly text: Promise<string | null>;
}

function serve(request: IncomingMessage, response: ServerResponse): Upload {
  const { download, delayMs, isEarly }: Exchange = JSON.parse(String(request.headers['x-plan']));
  // The balancer holds the rest of a long body back until a worker sends this, or its response.
  if (!isEarly) response.writeProcessing();
  const respond = (): void => {
    if (download.chunkBytes === null) response.setHeader('content-length', download.bytes);
    for (const chunk of chunksOf(download)) response.write(chunk, 'latin1');
    response.end();
  };
  const { promise: text, resolve } = Promise.withResolvers<string | null>();
  const chunks: Buffer[] = [];
  const onCut = (): void => void (request.complete || resolve(null));
  request.socket.once('close', onCut);
  request.on('data', (chunk) => chunks.push(chunk));
  request.once('end', () => {
    request.socket.off('close', onCut);
    resolve(Buffer.concat(chunks).toString('latin1'));
    if (!isEarly) setTimeout(respond, delayMs);
  });
  if (isEarly) {
    keepRequestBody(request.pause());
    setTimeout(() => request.resume(), delayMs);
    respond();
  }
  return { path: request.url ?? '', text };
}

async function sendInPieces(socket: Socket, text: string, { cuts, pauseMs }: Pipeline): Promise<void> {
  const ends = [...cuts.map((cut) => Math.floor((text.length * cut) / 1_000_000)), text.length].sort((a, b) => a - b);
  for (const [at, end] of ends.entries()) {
    socket.write(text.slice(ends[at - 1] ?? 0, end), 'latin1');
    await sleep(pauseMs);
  }
}

/** The bodies of the responses. There are fewer than `count` if the balancer closes the connection. */
async function receive(socket: Socket, count: number, bytesMin: number): Promise<readonly string[]> {
  let text = '';
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    text += chunk.toString('latin1');
    if (text.length >= bytesMin && readResponses(text, [], false).finals.length >= count) break;
  }
  return readResponses(text, [], false).finals.map(({ body }) => body);
}

/** What is wrong with the bytes that the app and the client have received. */
async function findFaults(socket: Socket, pipeline: Pipeline, name: string, all: readonly Upload[]): Promise<string[]> {
  const { exchanges } = pipeline;
  const text = exchanges.map((exchange, at) => requestOf(exchange, `/${name}/${at}`)).join('');
  const bytes = exchanges.reduce((sum, { download }) => sum + download.bytes, 0);
  const [downloads] = await Promise.all([
    receive(socket, exchanges.length, bytes),
    sendInPieces(socket, text, pipeline),
  ]);
  const uploads = all.filter(({ path }) => path.startsWith(`/${name}/`));
  const faults = uploads.length === exchanges.length ? [] : [`the app has ${uploads.length} requests`];
  for (const [at, { upload, download }] of exchanges.entries()) {
    if (uploads[at]?.path !== `/${name}/${at}`) faults.push(`request ${at} is not in its place`);
    else if ((await uploads[at].text) !== textOf(upload)) faults.push(`upload ${at} has other bytes`);
    if (downloads[at] !== textOf(download)) faults.push(`download ${at} has other bytes`);
  }
  socket.destroy();
  return faults.length === 0 ? [] : [`${faults.join(', ')}: ${JSON.stringify(pipeline)}`];
}

const overTcp = (port: number): Socket => connect({ port, host: '127.0.0.1', noDelay: true });
const overTls = (port: number): Socket => connectTls({ socket: overTcp(port), rejectUnauthorized: false });
function afterProxyHeader(port: number): Socket {
  const socket = overTcp(port);
  socket.write('PROXY TCP4 192.0.2.1 192.0.2.2 4711 80\r\n');
  return socket;
}

/** In the last two, the balancer reads a connection's first bytes before it chooses the parser. */
const ways: readonly (readonly [name: string, welcome: Partial<Welcome>, open: (port: number) => Socket])[] = [
  ['over TCP', {}, overTcp],
  ['over TLS', { tls: http2Welcome.tls }, overTls],
  ['without TLS at the TLS port', { tls: http2Welcome.tls }, overTcp],
  ['after a PROXY header', { proxyProtocol: true, trustProxy: ['loopback'] }, afterProxyHeader],
];

describe.each(['fast', 'careful'] as const)('the %s lane', (lane) => {
  test.each(ways)('passes on every byte of a pipeline in its order, %s', async (_, welcome, open) => {
    const cluster = new TestCluster({ nodes: 1, welcome: { ...welcome, lane } });
    onTestFinished(() => cluster.close());
    const uploads: Upload[] = [];
    const port = await cluster.start((request, response) => void uploads.push(serve(request, response)));
    const count = lane === 'fast' && open === overTcp && !welcome.tls ? 4 * pipelineCount : pipelineCount;
    const drawn = [...(await fc.sample(fc.noBias(pipelines), { numRuns: count })), ...earlyDownloads].entries();
    const faults: string[] = [];
    const runClient = async (): Promise<void> => {
      for (const [at, pipeline] of drawn) faults.push(...(await findFaults(open(port), pipeline, `${at}`, uploads)));
    };
    await Promise.all(Array.from({ length: clientsAtOnce }, runClient));
    expect(faults).toEqual([]);
    if (lane === 'fast') expect(cluster.balancer?.lanes?.switched).toBeGreaterThan(0);
  });
});

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, readSync, writeFileSync } from 'node:fs';
import http from 'node:http';
import type { ClientHttp2Session } from 'node:http2';
import https from 'node:https';
import type { Socket } from 'node:net';
import { join } from 'node:path';
import type { Readable, Writable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { Rng } from '../../sim/machine/rng.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { memoryOf } from '../../support/processes.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { connectHttp2 } from '../rig/http2-rig.ts';
import { type Received, receive, send } from './stream-app.mjs';

/** Long requests through real clusters, in every combination of the following. The seed draws the sizes, the order and the sample. */

const seed = Number(process.env['LIMPET_FUZZ_SEED'] ?? 1);
const kib = 1024;

const dimensions = {
  server: ['app', 'http', 'https'],
  framing: ['length', 'chunks', 'until close'],
  /** A stream's buffer and a frame; what the balancer keeps for a retry, and a window; several of each; the kernel's send buffer. */
  around: [3, 16 * kib, 64 * kib, 300 * kib, 4_096 * kib],
  /** After a long upload, undici reads the response in either lane. */
  direction: ['down', 'up', 'down after up'],
  /** Of the receiver. */
  pace: ['fast', 'slow', 'paused'],
  ending: ['complete', 'closed', 'client aborts', 'server aborts'],
} as const;

type Client = 'HTTP/1.1' | 'TLS' | 'HTTP/2';
type Combination = { readonly [name in keyof typeof dimensions]: (typeof dimensions)[name][number] };
interface Transfer extends Omit<Combination, 'around'> {
  readonly id: number;
  readonly client: Client;
  readonly bytes: number;
  /** The receiver reads nothing until the test lets it. */
  readonly isHeld?: true;
}

function isPossible({ server, framing, direction, ending }: Combination): boolean {
  if (framing !== 'until close') return true;
  // A request has no such framing. A Unix socket has no reset, so nobody can tell an app's abort from its end.
  return direction !== 'up' && !(server === 'app' && ending === 'server aborts');
}

const combinations = (
  Object.entries(dimensions).reduce<readonly object[]>(
    (partial, [name, values]) => partial.flatMap((one) => values.map((value) => ({ ...one, [name]: value }))),
    [{}],
  ) as readonly Combination[]
).filter(isPossible);

let lastId = 0;

function drawTransfers(clients: readonly Client[], share: number, rng: Rng): readonly Transfer[] {
  return clients
    .flatMap((client) => combinations.map((one) => ({ client, ...one, rank: rng.next() })))
    .filter(({ rank }) => rank < share)
    .sort((one, other) => one.rank - other.rank)
    .map(({ around, rank: _, ...one }) => {
      // The kernel's limit is not known to the byte.
      const spread = around > 64 * kib ? around / 8 : 1;
      return { ...one, id: ++lastId, bytes: around - spread + rng.int(2 * spread + 1) };
    });
}

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/${name}`, import.meta.url));
const [certFile, keyFile] = [fixture('tls/localhost.cert.pem'), fixture('tls/localhost.key.pem')];

async function startUpstreams(): Promise<{ readonly http: number; readonly https: number }> {
  const child = fork(new URL('upstream.ts', import.meta.url), [certFile, keyFile], { execArgv: [] });
  onTestFinished(() => void child.kill('SIGKILL'));
  const [ports] = await once(child, 'message');
  return ports;
}

/** The app on one node, and the same handler as an http and an https upstream, each under its path. */
async function start(lane: string, isSecure: boolean): Promise<SpawnedCluster> {
  const ports = await startUpstreams();
  const pools = {
    http: { paths: ['/http'], upstream: { u1: `http://127.0.0.1:${ports.http}` } },
    https: { paths: ['/https'], upstream: { u1: `https://127.0.0.1:${ports.https}` }, upstreamVerify: 'off' },
  };
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'pools.json'), JSON.stringify({ pools }));
  const tls = isSecure ? ['--tls-cert', certFile, '--tls-key', keyFile, '--http2'] : [];
  const flags = ['--config', 'pools.json', '--lane', lane, ...tls];
  return startCluster({ app: fileURLToPath(new URL('stream-app.mjs', import.meta.url)), nodes: 1, folder, flags });
}

/** A request of any client. */
interface Exchange {
  readonly request: Writable;
  /** Null: the request failed before its response. */
  readonly response: Promise<{ readonly status: number; readonly body: Readable } | null>;
  /** Whether the client was told of a failure. */
  hasFailed(): boolean;
  close(): void;
}

/** libuv reports a reset that comes with the last bytes as an ordinary end. Other clients see it. */
function isReset(socket: Socket): boolean {
  try {
    return readSync((socket as unknown as { _handle: { fd: number } })._handle.fd, Buffer.alloc(1)) < 0;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ECONNRESET';
  }
}

function openHttp1(url: URL, method: string, headers: http.OutgoingHttpHeaders): Exchange {
  const { Agent, request: begin } = url.protocol === 'https:' ? https : http;
  const agent = new Agent({ keepAlive: true, rejectUnauthorized: false });
  const request = begin(url, { method, headers, agent });
  let hasFailed = false;
  request.on('socket', (socket) => socket.prependListener('end', () => (hasFailed ||= isReset(socket))));
  const response: Exchange['response'] = new Promise((resolve) => {
    request.on('response', (body) => resolve({ status: body.statusCode ?? 0, body }));
    request.on('error', () => (hasFailed = true)).on('close', () => resolve(null));
  });
  return { request, response, hasFailed: () => hasFailed, close: () => agent.destroy() };
}

function openHttp2(url: URL, method: string, headers: http.OutgoingHttpHeaders): Exchange {
  const session: ClientHttp2Session = connectHttp2(Number(url.port));
  const request = session.request({ ':method': method, ':path': url.pathname + url.search, ...headers });
  const response: Exchange['response'] = new Promise((resolve) => {
    request.on('response', (fields) => resolve({ status: Number(fields[':status']), body: request }));
    request.on('error', () => {}).on('close', () => resolve(null));
  });
  return { request, response, hasFailed: () => Boolean(request.rstCode), close: () => session.destroy() };
}

const urlOf = (cluster: SpawnedCluster, route: string, transfer: Transfer): URL =>
  new URL(`/${transfer.server}/${route}?is=${encodeURIComponent(JSON.stringify(transfer))}`, cluster.url);

interface Seen {
  readonly sent: number;
  readonly got: Received | null;
  readonly isOver: boolean;
}

/** What the server has seen of the transfer; null: nothing. */
async function askServer(cluster: SpawnedCluster, transfer: Transfer, route = 'seen'): Promise<Seen | null> {
  const exchange = openHttp1(urlOf(cluster, route, transfer), 'GET', {});
  exchange.request.end();
  const pieces = await (await exchange.response)?.body.toArray();
  exchange.close();
  return JSON.parse(pieces?.join('') ?? '');
}

function open(cluster: SpawnedCluster, transfer: Transfer, onSent?: (bytes: number) => void): Exchange {
  const { client, direction, framing, ending, bytes } = transfer;
  const sent = direction === 'up' ? bytes : direction === 'down' ? 0 : 100 * kib;
  const headers = {
    ...(sent > 0 && framing === 'length' && { 'content-length': sent }),
    ...(ending === 'closed' && client !== 'HTTP/2' && { connection: 'close' }),
  };
  const url = urlOf(cluster, 'transfer', transfer);
  const exchange = (client === 'HTTP/2' ? openHttp2 : openHttp1)(url, sent > 0 ? 'POST' : 'GET', headers);
  const isAborted = direction === 'up' && ending === 'client aborts';
  void send(exchange.request, isAborted ? Math.ceil(sent / 2) : sent, onSent).then(() =>
    isAborted ? exchange.close() : exchange.request.end(),
  );
  return exchange;
}

/** `told`: the receiver can tell that it has not got all. */
type Arrival = 'whole' | 'told' | 'wrong in silence';

const judge = (got: Received, isTold: boolean, bytes: number): Arrival =>
  !got.isIntact ? 'wrong in silence' : isTold ? 'told' : got.bytes === bytes ? 'whole' : 'wrong in silence';

async function finish(
  cluster: SpawnedCluster,
  transfer: Transfer,
  exchange: Exchange,
  held?: Promise<unknown>,
): Promise<Arrival> {
  const { direction, ending, pace, bytes } = transfer;
  try {
    const response = await exchange.response;
    if (direction === 'up' && ending === 'server aborts') return response?.status === 204 ? 'wrong in silence' : 'told';
    if (direction === 'up') {
      // An aborted request may not have reached the server.
      const isOver = (seen: Seen | null) => seen?.isOver !== false && { got: seen?.got };
      const { got } = (await waitUntil(async () => isOver(await askServer(cluster, transfer)))) || {};
      return got
        ? judge(got, !got.hasEnded || (ending !== 'client aborts' && response?.status !== 204), bytes)
        : 'told';
    }
    if (response?.status !== 200) return 'told';
    const bytesMax = ending === 'client aborts' ? bytes / 2 : Number.POSITIVE_INFINITY;
    const got = await receive(response.body, pace, bytesMax, held);
    return judge(got, ending === 'client aborts' || !got.hasEnded || exchange.hasFailed(), bytes);
  } finally {
    exchange.close();
  }
}

/** Returns the transfers that did not arrive as they should. */
async function runAll(cluster: SpawnedCluster, transfers: readonly Transfer[]): Promise<readonly string[]> {
  const left = [...transfers];
  const wrong: string[] = [];
  const work = async (): Promise<void> => {
    for (let next = left.pop(); next !== undefined && wrong.length < 10; next = left.pop()) {
      const arrival = await finish(cluster, next, open(cluster, next)).catch(String);
      if (arrival !== (next.ending.endsWith('aborts') ? 'told' : 'whole'))
        wrong.push(`${arrival}: ${JSON.stringify(next)}`);
    }
  };
  await Promise.all(Array.from({ length: 24 }, work));
  return wrong;
}

/** More than the kernel's buffers on both connections and the balancer's own can take together. */
const unboundedBytes = 64 * kib * kib;

/** While the receiver reads nothing, the sender must come to a stop. The balancer would otherwise keep what it has sent. */
async function expectBackPressure(cluster: SpawnedCluster, transfer: Transfer): Promise<void> {
  let uploaded = 0;
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  const isUp = transfer.direction === 'up';
  const exchange = open(cluster, transfer, (bytes) => (uploaded = bytes));
  const arrival = finish(cluster, transfer, exchange, held);
  await waitUntil(() => askServer(cluster, transfer));
  const countSent = async (): Promise<number> => (isUp ? uploaded : ((await askServer(cluster, transfer))?.sent ?? 0));
  await waitUntil(async () => {
    const before = await countSent();
    await spanOf(200);
    return before > 0 && before === (await countSent());
  });
  expect(await countSent(), JSON.stringify(transfer)).toBeLessThan(unboundedBytes);
  if (isUp) await askServer(cluster, transfer, 'release');
  release();
  expect(await arrival, JSON.stringify(transfer)).toBe('whole');
}

function readLog(cluster: SpawnedCluster): readonly { readonly [field: string]: string | undefined }[] {
  const lines = readFileSync(join(cluster.runDir, 'logs/b1.log'), 'utf8').split('\n');
  return lines.filter(Boolean).map((line) => (line.startsWith('{') ? JSON.parse(line) : { msg: line }));
}

/** Declares the tests. `share`: of the combinations, from 0 to 1. */
export function testMatrix(share: number): void {
  const fronts = ['auto', 'careful'].flatMap((lane) => [
    { lane, name: 'HTTP/1.1', clients: ['HTTP/1.1'] as readonly Client[] },
    { lane, name: 'TLS and HTTP/2', clients: ['TLS', 'HTTP/2'] as readonly Client[] },
  ]);
  test.for(fronts)(
    `delivers bodies whole or tells their receiver, over $name in the lane $lane (seed ${seed})`,
    async ({ lane, clients }, { annotate }) => {
      const rng = new Rng(seed, 2 * clients.length + Number(lane === 'auto'));
      const cluster = await start(lane, clients.includes('TLS'));
      const { balancers } = await cluster.status();
      const transfers = drawTransfers(clients, share, rng);
      const isServersFault = ({ ending }: Transfer): boolean => ending === 'server aborts';

      expect(
        await runAll(
          cluster,
          transfers.filter((one) => !isServersFault(one)),
        ),
      ).toEqual([]);
      const large = {
        framing: 'length',
        pace: 'paused',
        ending: 'closed',
        bytes: unboundedBytes,
        isHeld: true,
      } as const;
      const paths = clients.flatMap((client) =>
        dimensions.server.flatMap((server) => dimensions.direction.map((direction) => ({ client, server, direction }))),
      );
      for (const path of share === 1 ? paths : [rng.pick(paths)])
        await expectBackPressure(cluster, { ...large, ...path, id: ++lastId });
      // Nothing so far was a server's fault, or beyond a limit.
      expect(readLog(cluster).filter(({ msg }) => !msg?.includes('certificate'))).toEqual([]);

      const aborted = dimensions.server.map(
        (server): Transfer => ({ ...large, client: rng.pick(clients), server, direction: 'down', id: ++lastId }),
      );
      const cutOff = aborted.map((one): Transfer => ({ ...one, bytes: 300 * kib, ending: 'server aborts' }));
      expect(await runAll(cluster, [...transfers.filter(isServersFault), ...cutOff])).toEqual([]);
      const blamed = readLog(cluster).map(({ node, upstream, msg }) => node ?? upstream ?? msg);
      expect(new Set(blamed.filter((one) => !one?.includes('certificate')))).toEqual(
        new Set(['n1', 'http/u1', 'https/u1']),
      );

      await waitUntil(async () => {
        const { nodes, pools } = await cluster.status();
        return [...nodes, ...pools.flatMap(({ upstreams }) => upstreams)].every(({ inFlight }) => inFlight === 0);
      });
      expect((await cluster.status()).balancers).toEqual(balancers);
      const megabytes = Math.round(memoryOf(balancers[0]?.pid ?? 0) / 1e6);
      await annotate(`${transfers.length} transfers, and the balancer has ${megabytes} MB`);
    },
  );
}

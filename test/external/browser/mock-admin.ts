import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import {
  deathOf,
  nodeOf,
  pair,
  poolOf,
  ratesOf,
  snapshotOf,
  upstreamOf,
  versionOf,
} from '../../../packages/dashboard/testing/snapshots.ts';
import type { Happening } from '../../../packages/supervisor/src/base/api-types.ts';
import { readPageFile } from '../../../packages/supervisor/src/cluster/admin/page-files.ts';
import type { Snapshot } from '../../../packages/supervisor/src/cluster/status.ts';
import { planHeadroom } from '../../../packages/supervisor/src/metrics/headroom.ts';

/** Text of an app or a user, which the page must show as it is. */
export const markup = '<u>text</u>';

/** A cluster in which n2 has just died and the last node runs a canary, beside a pool with a failed upstream. */
export function busySnapshot(count: number): Snapshot {
  const ids = Array.from({ length: count }, (_, at) => `n${at + 1}`);
  const alive = ids.filter((id) => id !== 'n2');
  const nodes = ids.map((id, at) =>
    id === 'n2'
      ? nodeOf(id, { health: 'starting', sessions: { primary: 0, buddy: 0 }, restarts: 1, reason: `Error: ${markup}` })
      : nodeOf(id, {
          ...{ sessions: { primary: 1_200 + at, buddy: 1_100 }, version: at === count - 1 ? 'v2' : 'v1' },
          ...{ uptimeMs: 5_400_000, restarts: 3, cpu: 0.31, memoryBytes: 124e6 },
        }),
  );
  const share = Math.round(1_200 / count);
  const pairs = alive.flatMap((id) => alive.filter((buddy) => buddy !== id).map((buddy) => pair(id, buddy, share)));
  const figures = { ...ratesOf(410, { clientErrorsPerSecond: 1.5 }), cpu: 0.31, loopLagMs: 1, memoryBytes: 124e6 };
  const snapshot = snapshotOf(nodes, {
    nodes: Object.fromEntries(alive.map((id) => [id, figures])),
    upstreams: { 'shop/a': ratesOf(55) },
    total: ratesOf(410 * alive.length + 55, { clientErrorsPerSecond: 12, errorsPerSecond: 0.5 }),
    headroom: planHeadroom(
      alive.map((id) => ({ id, cpu: 0.31, sessions: 1_200, bytes: 2e6 })),
      pairs,
    ),
    pairs,
  });
  const upstreams = [
    upstreamOf('a'),
    upstreamOf('b', { health: 'down', reason: markup, lastFailure: { reason: 'connection refused', at: 990_000 } }),
    upstreamOf('c', { backup: true, mode: 'drain', drain: { from: 200, leftMs: 900_000, etaMs: 300_000 } }),
  ];
  const took = Object.fromEntries(alive.map((id) => [id, share]));
  return {
    ...snapshot,
    status: {
      ...snapshot.status,
      versions: [
        versionOf('v1', ids.slice(0, -1)),
        versionOf('v2', ids.slice(-1), { share: 5, requests: 1_000, errors: 25 }),
      ],
      lastDeaths: [
        deathOf('n2', { took, sessions: share * alive.length, servedAfterMs: 21, error: `Error: ${markup}` }),
      ],
      pools: [poolOf(upstreams)],
    },
  };
}

const happenings: readonly Happening[] = [
  { id: 1, at: 900_000, kind: 'health', node: 'a', text: `a is down: ${markup}`, recovered: false },
  { id: 2, at: 910_000, kind: 'health', node: 'a', text: 'a is up', recovered: true },
];

/** Serves the built dashboard with a fixed snapshot. Every point in the history of an hour has 77 requests a second. */
export async function serveSnapshot(snapshot: Snapshot): Promise<{ readonly url: string; close(): void }> {
  const { nodes, upstreams } = snapshot;
  const historyOf = (stepMs: number, total: Snapshot['total']) => ({
    points: Array.from({ length: 360 }, (_, at) => ({
      at: snapshot.at - (359 - at) * stepMs,
      nodes,
      upstreams,
      total,
    })),
  });
  const bodies: Readonly<Record<string, unknown>> = {
    '/api/timeline': { happenings },
    '/api/history': historyOf(1_000, snapshot.total),
    '/api/history?range=1h': historyOf(10_000, ratesOf(77)),
  };
  const server = createServer(async ({ url = '' }, res) => {
    if (url in bodies) return void res.end(JSON.stringify(bodies[url]));
    if (url === '/api/events') {
      res.writeHead(200, { 'content-type': 'text/event-stream' });
      const send = () => res.write(`event: snapshot\ndata: ${JSON.stringify(snapshot)}\n\n`);
      const timer = setInterval(send, 500);
      res.on('close', () => clearInterval(timer));
      return void send();
    }
    const file = await readPageFile(new URL('../../../packages/dashboard/dist/', import.meta.url), url);
    res.writeHead(file === null ? 404 : 200, file?.headers).end(file?.body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
  };
}

import {
  ClientRefusals,
  ClusterState,
  ConnectionBudget,
  CrashQuarantine,
  NodeConnections,
  type NodeContext,
  RetryBudget,
  SessionRequests,
} from '@limpet/balancer';
import type { Welcome } from '@limpet/config';
import { defaultConfig, shareConfig } from '@limpet/config';
import { CrashSuspects, nodeIdAt, parseRequestId, type View } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import { nodeWaitingMax, queueMax, waitersMax } from '../../packages/balancer/src/limits/limits.ts';
import { until } from '../../packages/balancer/testing/harness.ts';
import { forwardSimulatedRequest, NullDownstream, type SendToNode } from './cluster/simulated-request.ts';

/**
 * Tests every queue at its limit and one above. The crash quarantine and retry budget are in concurrency-queue.test.ts, pipelined requests
 * in test/http.
 */

const member = { id: nodeIdAt(1), incarnation: 1 };
const view: View = {
  term: 1,
  number: 1,
  ring: [member.id],
  leaving: [],
  members: { [member.id]: member },
  copies: 2,
  keyId: 1,
  hashVersion: 1,
};
const key = new Uint8Array(16);
const welcome: Welcome = {
  ...shareConfig(defaultConfig(), false),
  kind: 'welcome',
  rankKey: key,
  macKeys: [key],
  proofKey: key,
  cookieName: 'J',
  hasNodes: true,
};

const connectionsMax = 100;
const upstreams: NodeConnections[] = [];
afterEach(async () => {
  for (const upstream of upstreams.splice(0)) await upstream.destroy();
});

function startCluster(views: readonly View[]): ClusterState {
  const cluster = new ClusterState(() => {});
  cluster.welcome(welcome);
  cluster.onMessage({ kind: 'views', views, deaths: [] });
  return cluster;
}

interface Plan {
  readonly fault?: Error;
  readonly method?: string;
  readonly cluster?: ClusterState;
  readonly client?: NullDownstream;
  /** So many requests wait in the node's queue, until this one has come. */
  readonly queued?: number;
}

/** Forwards one request to a member that has this many in flight and responds at once. */
async function forward(
  inFlight: number,
  { fault, method = 'POST', cluster = startCluster([view]), client = new NullDownstream(), queued = 0 }: Plan = {},
): Promise<{ readonly sent: number; readonly end: unknown }> {
  const upstream = new NodeConnections(member, '/nowhere', new ConnectionBudget(() => connectionsMax));
  upstreams.push(upstream);
  upstream.inFlight = inFlight;
  const shared: NodeContext = {
    cluster,
    upstreams: { get: () => upstream, inFlight: () => upstream.inFlight },
    refusals: new ClientRefusals({ warn: () => {} }),
    suspects: new CrashSuspects(),
    eventStreams: new Set(),
    polls: new Set(),
    quarantine: new CrashQuarantine(),
    retries: new RetryBudget(),
    sessions: new SessionRequests(),
    log: { debug: () => {}, warn: () => {}, error: () => {} },
    reportReset: () => {},
    moveUser: () => false,
  };
  let sent = 0;
  const send: SendToNode = (_to, _note, listener) => {
    if (fault !== undefined) throw fault;
    sent += 1;
    listener.attemptEnded({ kind: 'relayed' });
  };
  const id = parseRequestId('a'.repeat(32));
  if (id === null) throw new Error('no request id');
  upstream.queue.setLimit(1);
  const release = upstream.queue.grant();
  const other = { receivedMs: 0, waitingSinceMs: 0, leaveIfMoved: () => {} };
  for (let at = 0; at < queued; at += 1) void upstream.queue.acquire(60_000, other).then((leave) => leave?.());
  queueMicrotask(release);
  const end = await forwardSimulatedRequest(
    shared,
    { id, session: null, method, path: '/', declared: false },
    send,
    client,
  ).catch((error: unknown) => error);
  expect([upstream.inFlight, shared.retries.underWay]).toEqual([inFlight, 0]);
  return { sent, end };
}

describe('queues of the balancer', () => {
  test('sends as many requests to a worker as fit, and refuses one more with 503 and Retry-After', async () => {
    const most = connectionsMax + queueMax;
    expect(await forward(most - 1)).toEqual({ sent: 1, end: { kind: 'done' } });
    const refused = { kind: 'page', code: 'LIMPET_OVERLOADED', outcome: 'not-executed', retryAfter: 1 };
    expect(await forward(most)).toEqual({ sent: 0, end: refused });
  });

  test('lets as many requests wait for a node as fit, and refuses one more at once', async () => {
    const cluster = startCluster([view]);
    cluster.welcome({ ...welcome, clientLimits: { ...welcome.clientLimits, nodeRequests: 1 } });
    expect((await forward(0, { cluster, queued: nodeWaitingMax - 1 })).sent).toBe(1);
    const refused = { sent: 0, end: { code: 'LIMPET_OVERLOADED', outcome: 'not-executed' } };
    expect(await forward(0, { cluster, queued: nodeWaitingMax })).toMatchObject(refused);
  });

  test('ends a request whose attempt throws, and counts it nowhere afterwards', async () => {
    const fault = new Error('a bug');
    expect(await forward(3, { fault })).toEqual({ sent: 0, end: fault });
  });

  test.each(['PUT', 'POST'])('sends a %s when a view comes, although its client has left', async (method) => {
    const cluster = startCluster([]);
    const client = new NullDownstream();
    const travels = forward(0, { method, cluster, client });
    client.isGone = true;
    client.listener?.clientLeft();
    cluster.onMessage({ kind: 'views', views: [view], deaths: [] });
    expect((await travels).sent).toBe(1);
  });

  test('ends a GET that waits for a view as soon as its client leaves', async () => {
    const client = new NullDownstream();
    const travels = forward(0, { method: 'GET', cluster: startCluster([]), client });
    await until(() => client.listener !== null);
    client.isGone = true;
    client.listener?.clientLeft();
    expect(await travels).toEqual({ sent: 0, end: { kind: 'done' } });
  });

  test('lets as many requests wait for a view as fit, and refuses one more at once', async () => {
    const cluster = startCluster([]);
    const isMet = (): boolean => cluster.view !== null;
    const waits = Array.from({ length: waitersMax }, () => cluster.until(isMet, 60_000));
    expect(await cluster.until(isMet, 60_000)).toBe(false);
    cluster.onMessage({ kind: 'views', views: [view], deaths: [] });
    expect(new Set(await Promise.all(waits))).toEqual(new Set([true]));
    expect(await cluster.until(isMet, 0)).toBe(true);
  });
});

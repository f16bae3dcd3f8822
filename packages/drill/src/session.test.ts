import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { DrillClient } from './client.ts';
import { DrillCounters } from './counters.ts';
import { Outages } from './outages.ts';
import { DrillSession } from './session.ts';
import { SessionRegistry } from './session-registry.ts';

const timeouts = { idleMs: 120_000, absoluteMs: 3_600_000, deadlineMs: 10_000 };

let server: Server;
let client: DrillClient;
afterEach(() => {
  client.close();
  server.close();
});

/** A session on a server that responds to `refusals` reads with 503 before it serves one. */
async function visitor(
  refusals: number,
  retryAfter: string | null,
): Promise<{ visit: DrillSession; counters: DrillCounters }> {
  let left = refusals;
  server = createServer((request, response) => {
    request.resume();
    if (request.method === 'GET' && left > 0) {
      left -= 1;
      if (retryAfter !== null) response.setHeader('Retry-After', retryAfter);
      response.writeHead(503, { 'Limpet-Outcome': 'unknown' }).end();
      return;
    }
    response.setHeader('Set-Cookie', 's=1');
    response.end(JSON.stringify({ shown: { user: 'u1', counter: 0, list: [] }, by: 'n1.1' }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  client = new DrillClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 2);
  const counters = new DrillCounters();
  const registry = new SessionRegistry(4, timeouts);
  const visit = new DrillSession({ client, endpoint: 'door', counters, outages: new Outages(), registry }, 'u1', 1);
  await visit.login();
  return { visit, counters };
}

test('retries a GET after Retry-After, and counts each retry but no failure', async () => {
  const { visit, counters } = await visitor(3, '0');
  expect((await visit.do({ kind: 'read' })).kind).toBe('answered');
  expect([counters.cameBack, counters.failedIdempotent, counters.evidence]).toEqual([3, 0, []]);
});

test('counts a GET as failed when it gets Retry-After on its last try', async () => {
  const { visit, counters } = await visitor(4, '0');
  await visit.do({ kind: 'read' });
  expect([counters.cameBack, counters.failedIdempotent]).toEqual([3, 1]);
});

test('counts a request as pending until its response arrives', async () => {
  server = createServer((request, response) => {
    request.resume();
    response.end('{}');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  client = new DrillClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 2);
  const before = performance.now();
  const response = client.ask({ method: 'GET', path: '/', cookie: null });
  expect([client.hasPendingFrom(before), client.hasPendingFrom(Number.POSITIVE_INFINITY)]).toEqual([false, true]);
  await response;
  expect(client.hasPendingFrom(Number.POSITIVE_INFINITY)).toBe(false);
});

test('counts a GET as failed at once if it is refused without Retry-After or with too long a one', async () => {
  for (const retryAfter of [null, '31', 'soon']) {
    const { visit, counters } = await visitor(1, retryAfter);
    await visit.do({ kind: 'read' });
    expect([counters.cameBack, counters.failedIdempotent]).toEqual([0, 1]);
    client.close();
    server.close();
  }
});

type Served = readonly [status: number, outcome: string | null, isThere: boolean];

/** A session on a server that handles sign-outs as `logouts` says, repeating the last entry. */
async function leaver(...logouts: readonly Served[]) {
  let isThere = true;
  let next = 0;
  server = createServer((request, response) => {
    request.resume();
    let status = 200;
    const shown = isThere ? { user: 'u1', counter: 0, list: [] } : null;
    if (request.url?.includes('logout')) {
      const [answer, outcome, stays] = logouts[Math.min(next, logouts.length - 1)] ?? [200, null, false];
      next += 1;
      status = answer;
      if (outcome !== null) response.setHeader('Limpet-Outcome', outcome);
      isThere = stays;
    }
    response.setHeader('Set-Cookie', 's=1');
    response.writeHead(status).end(JSON.stringify({ shown, by: 'n1.1' }));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  client = new DrillClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 2);
  const [counters, registry] = [new DrillCounters(), new SessionRegistry(4, timeouts)];
  const visit = new DrillSession({ client, endpoint: 'door', counters, outages: new Outages(), registry }, 'u1', 1);
  await visit.login();
  return { visit, counters, registry, logouts: () => next };
}

test('reads a session before and after its sign-out, and counts it as ended', async () => {
  const { visit, counters, registry } = await leaver([200, null, false]);
  expect(registry.alive(performance.now())).toBe(1);
  expect(await visit.logout()).toBe(true);
  expect([counters.checked, counters.evidence, visit.isOver]).toEqual([4, [], true]);
  expect([registry.made, registry.ended, registry.left, registry.alive(performance.now())]).toEqual([1, 1, 0, 0]);
});

test('repeats a sign-out with an unknown outcome while the session exists', async () => {
  const { visit, counters, registry, logouts } = await leaver([504, 'unknown', true], [200, null, false]);
  expect(await visit.logout()).toBe(true);
  expect([logouts(), counters.unknown, counters.evidence, registry.ended]).toEqual([2, 1, [], 1]);
});

test('does not repeat a sign-out with an unknown outcome once the session is gone', async () => {
  const { visit, counters, logouts } = await leaver([504, 'unknown', false]);
  expect(await visit.logout()).toBe(true);
  expect([logouts(), counters.evidence]).toEqual([1, []]);
});

test('abandons a session whose sign-outs never get a known outcome, and counts it as alive', async () => {
  const { visit, counters, registry, logouts } = await leaver([504, 'unknown', true]);
  expect(await visit.logout()).toBe(false);
  expect([logouts(), counters.evidence]).toEqual([5, []]);
  expect([registry.ended, registry.left, registry.alive(performance.now())]).toEqual([0, 1, 1]);
});

test('reports a session as resurrected if it exists after an acknowledged sign-out', async () => {
  const { visit, counters } = await leaver([200, null, true], [200, null, false]);
  await visit.logout();
  expect(counters.evidence.map(({ anomaly }) => anomaly.kind)).toEqual(['resurrected']);
  expect(counters.isWhole).toBe(false);
});

test('reports an ended session as resurrected if a later read finds it', async () => {
  const { visit, counters } = await leaver([200, null, false], [200, null, true]);
  expect(await visit.logout()).toBe(true);
  await client.ask({ method: 'POST', path: '/door/logout?', cookie: null });
  expect(await visit.isGone()).toBe(false);
  expect(counters.evidence.map(({ anomaly }) => anomaly.kind)).toEqual(['resurrected']);
});

test('fails the drill if a session may have expired and cannot be checked', async () => {
  const { visit, counters, registry } = await leaver([200, null, false]);
  expect(counters.isWhole).toBe(true);
  visit.giveUp();
  expect([counters.isWhole, counters.undecided, registry.left]).toEqual([false, 1, 1]);
});

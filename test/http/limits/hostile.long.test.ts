import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { startLoad } from '../../support/load/load.ts';
import { cpuOf, peersHeldAt } from '../../support/processes.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { type Campaign, campaign } from '../attacks/campaign.ts';
import { goodClients } from '../attacks/good-clients.ts';
import type { Endpoint } from '../attacks/line.ts';

/** The same seed makes the same attacks, though not at the same moments. */
const seed = Number(process.env['HOSTILE_SEED'] ?? 4);
const bounds = { attacksMax: 1_500, msMax: 8_000 };
const goodCount = 4;

const fixture = (name: string): string => fileURLToPath(new URL(`../../fixtures/tls/${name}`, import.meta.url));
const tls = [
  '--tls-cert',
  fixture('one.cert.pem'),
  '--tls-key',
  fixture('one.key.pem'),
  '--http2',
  '--redirect-port',
  '0',
];
const behindProxies = ['--trust-proxy', 'loopback', '--proxy-protocol', 'on'];

/** The ports of a cluster: what is served, and what only redirects there. */
function endpointsOf(cluster: SpawnedCluster, isBehindProxies: boolean): readonly [Endpoint, ...Endpoint[]] {
  const isSecure = cluster.url.startsWith('https:');
  const front = { port: Number(new URL(cluster.url).port), isSecure, hasHttp2: isSecure, isBehindProxies };
  const redirect = cluster.events.find(({ event }) => event === 'ready')?.redirectUrl;
  if (typeof redirect !== 'string') return [front];
  return [front, { port: Number(new URL(redirect).port), isSecure: false, hasHttp2: false, isBehindProxies }];
}

/** Who lives, and in which life. */
async function livesOf(cluster: SpawnedCluster): Promise<unknown> {
  const { balancers, nodes } = await cluster.status();
  return [balancers.map(({ id, pid }) => [id, pid]), nodes.map(({ id, pid, incarnation }) => [id, pid, incarnation])];
}

/** Every line of the balancers that tells of an error nobody expected: an error of the log's levels, or a stack. */
function complaintsOf(cluster: SpawnedCluster): readonly string[] {
  const folder = join(cluster.runDir, 'logs');
  const files = readdirSync(folder).filter((name) => /^b\d+\.log$/.test(name));
  expect(files).toHaveLength(1);
  const lines = files.flatMap((name) => readFileSync(join(folder, name), 'utf8').split('\n'));
  return lines.filter((line) => /uncaught|"level":[56]0|"stack"|^\s+at /i.test(line));
}

/** Every connection is let go. A tunnel whose client has half closed has 30 s. */
async function expectAllLeft(endpoints: readonly Endpoint[], campaigns: readonly Campaign[]): Promise<void> {
  const held = (): readonly string[] =>
    endpoints.flatMap(({ port }, at) =>
      peersHeldAt(port).map((peer) => campaigns[at]?.attackFrom.get(peer) ?? 'a good client'),
    );
  await waitUntil(() => held().length === 0, { timeout: 60_000, what: 'no connection' }).catch(() => {});
  expect(held()).toEqual([]);
}

const isQuiet = async (pid: number): Promise<boolean> => {
  const before = cpuOf(pid);
  await spanOf(500);
  return cpuOf(pid) - before < 100;
};

test.for([
  ['plain', [], false],
  ['TLS, HTTP/2 and a redirect', tls, false],
  ['plain behind proxies', behindProxies, true],
  ['TLS, HTTP/2 and a redirect behind proxies', [...tls, ...behindProxies], true],
] as const)(
  `survives hostile clients without a leak or harm to other users, with the seed ${seed}: %s`,
  async ([, flags, isBehindProxies], { annotate }) => {
    const cluster = await startCluster({ nodes: 2, flags });
    const endpoints = endpointsOf(cluster, isBehindProxies);
    const lives = await livesOf(cluster);
    const pid = (await cluster.status()).balancers[0]?.pid ?? 0;
    const users = await goodClients(endpoints[0], goodCount);
    const load = startLoad(users);

    const campaigns = await Promise.all(
      endpoints.map((endpoint, at) => campaign(endpoint, { ...bounds, seed: seed + at })),
    );
    const tally = await load.end();

    const figures = campaigns.map((one) => Object.fromEntries(one.figures));
    await annotate(JSON.stringify({ figures, requests: load.requests, tally }));
    // The attacker gets as far as the app: what is shown here is not shown by closed doors.
    for (const { figures: made } of campaigns)
      expect([...made].some(([name, { answered }]) => name.startsWith('HTTP/1') && answered > 0)).toBe(true);
    expect(await livesOf(cluster)).toEqual(lives);
    expect(complaintsOf(cluster)).toEqual([]);
    expect(tally).toMatchObject({
      failedReads: 0,
      refused: 0,
      unknown: 0,
      failedWrites: 0,
      lost: 0,
      doubled: 0,
      notes: [],
    });
    expect(load.otherFailures).toBe(0);
    expect(tally.acknowledged).toBeGreaterThan(goodCount);
    await expectAllLeft(endpoints, campaigns);
    const isIdle = async () => (await cluster.status()).nodes.every(({ inFlight }) => inFlight === 0);
    await waitUntil(isIdle, { timeout: 60_000, what: 'nothing is in flight' });
    await waitUntil(() => isQuiet(pid), { timeout: 60_000, what: 'the balancer rests' });
  },
);

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { hasProgram, startRedisOverTls } from '../../../packages/session/testing/server.ts';
import { startCluster } from '../../support/cluster.ts';
import { useRealTimes } from '../../support/failure-times.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { startedWith } from '../../support/processes.ts';
import { fetchAdmin, type StatusJson } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

const password = 'k4Xw-not-to-be-seen';
const tlsFile = (part: 'cert' | 'key'): string =>
  fileURLToPath(new URL(`../../fixtures/tls/localhost.${part}.pem`, import.meta.url));

const filesUnder = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'latin1'));

describe.skipIf(!hasProgram('redis-server'))('store redis', () => {
  test('loses nothing when a node is killed and Redis then stops, fails requests at their deadline, and recovers', async () => {
    useRealTimes();
    const redis = await startRedisOverTls(tlsFile('cert'), tlsFile('key'), ['--requirepass', password]);
    const env = {
      LIMPET_STORE: `rediss://:${password}@localhost:${redis.port}`,
      NODE_EXTRA_CA_CERTS: tlsFile('cert'),
    };
    const cluster = await startCluster({ nodes: 2, env, flags: ['--deadline', '20s'] });
    const users = await createUsers(cluster.url, 40);
    const load = startLoad(users);
    await waitUntil(() => load.requests > 150, { what: 'the load to go on' });
    await cluster.kill('n1');
    const before = load.requests;
    await waitUntil(() => load.requests > before + 300, { what: 'the load to go on' });
    const tally = await load.end();
    expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);

    const settled = await cluster.settled();
    redis.signal('SIGSTOP');
    const outcomes = await Promise.all(
      users.map(async ({ client }, at) => {
        const response = await (at % 2 === 0 ? client.get('/api/counter') : client.post('/api/counter'));
        return { status: response.status, outcome: response.outcome };
      }),
    );
    expect(outcomes.filter((_, at) => at % 2 === 1).map(({ outcome }) => outcome)).not.toContain(null);
    const reads = await Promise.all(users.map(({ client }) => client.get('/api/counter')));
    expect(new Set(reads.map(({ outcome }) => outcome))).toEqual(new Set(['not-executed']));
    const refused = outcomes.filter(({ outcome }) => outcome !== null).length;
    await waitUntil(async () => ((await cluster.status()).repository?.refused ?? 0) >= refused, {
      what: 'the refused requests to be counted',
    });
    const { body: metrics } = await fetchAdmin(cluster.adminUrl, '/metrics');
    const counted = [...metrics.matchAll(/^limpet_repository_refused_total\{node="n\d"\} (\d+)$/gm)];
    expect(counted.reduce((sum, [, count]) => sum + Number(count), 0)).toBeGreaterThanOrEqual(refused);
    expect(metrics).toMatch(/^limpet_repository_lost_total\{node="n1"\} 0$/m);
    redis.signal('SIGCONT');
    const [first] = users;
    await waitUntil(async () => (await first?.client.get('/api/counter'))?.status === 200, {
      what: 'Redis to be believed',
    });

    expect(cluster.output()).toContain('does not answer');
    const lives = ({ nodes }: StatusJson) => nodes.map(({ id, incarnation }) => `${id}.${incarnation}`);
    expect(lives(await cluster.status())).toEqual(lives(settled));
    expect(JSON.stringify(await cluster.status())).toContain(`rediss://localhost:${redis.port}`);
    const shown = [cluster.output(), JSON.stringify(await cluster.status()), ...filesUnder(cluster.runDir)];
    const children = cluster.pids().filter((pid) => pid !== cluster.supervisor.pid);
    expect([...shown, ...children.map(startedWith)].filter((text) => text.includes(password))).toEqual([]);
    await redis.stop();
  });
});

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { TestUpstream } from '../../../packages/balancer/testing/test-upstream.ts';
import { metrics } from '../../../packages/supervisor/src/cluster/admin/prometheus.ts';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

const isInstalled = await runCommand('promtool', ['--version']).then(
  ({ code }) => code === 0,
  () => false,
);
const alerts = (name: string): string => fileURLToPath(new URL(`../../../docs/alerts/${name}`, import.meta.url));

/** Prometheus as Debian has it, on a free port. */
async function startPrometheus(cluster: SpawnedCluster): Promise<(query: string) => Promise<readonly Sample[]>> {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'data'));
  const config = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [alerts('limpet.yml')],
    scrape_configs: [{ job_name: 'limpet', static_configs: [{ targets: [new URL(cluster.adminUrl).host] }] }],
  };
  // JSON is YAML.
  writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(config));
  const places = [`--config.file=${folder}/prometheus.yml`, `--storage.tsdb.path=${folder}/data`];
  const child = spawn('prometheus', [...places, '--web.listen-address=127.0.0.1:0'], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  onTestFinished(async () => {
    const ended = once(child, 'exit');
    child.kill('SIGKILL');
    await ended;
  });
  let said = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    said += text;
  });
  const address = await waitUntil(() => /Listening on" address=(\S+)/.exec(said)?.[1], { what: `Prometheus: ${said}` });
  return async (query) => {
    const url = `http://${address}/api/v1/query?query=${encodeURIComponent(query)}`;
    return (await fetchOnce(url)).json<{ data: { result: Sample[] } }>().data.result;
  };
}

interface Sample {
  readonly metric: { readonly [label: string]: string };
  readonly value: readonly [number, string];
}

test.skipIf(!isInstalled)('promtool accepts the alert rules, and they fire when they should', async () => {
  expect(await runCommand('promtool', ['check', 'rules', alerts('limpet.yml')])).toMatchObject({ code: 0 });
  expect(await runCommand('promtool', ['test', 'rules', alerts('limpet.test.yml')])).toMatchObject({ code: 0 });
});

test.skipIf(!isInstalled)(
  'a real Prometheus scrapes without errors while a node dies, and the counters go on',
  async () => {
    const folder = temporaryFolder();
    const program = await new TestUpstream('n1').listen();
    onTestFinished(() => program.die());
    const pools = { shop: { paths: ['/shop'], upstream: { n1: program.plan.url } } };
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ pools }));
    const cluster = await startCluster({ nodes: 3, balancers: 2, folder, flags: ['--job', '@yearly true'] });
    const query = await startPrometheus(cluster);
    const numberOf = async (expression: string): Promise<number> =>
      Number((await query(expression))[0]?.value[1] ?? Number.NaN);
    const client = new Client(cluster.url);
    const count = async (times: number, method: 'GET' | 'POST'): Promise<void> => {
      for (let at = 0; at < times; at += 1) expect((await client.send('/api/counter', { method })).status).toBe(200);
    };
    await count(50, 'POST');
    await waitUntil(async () => (await numberOf('sum(limpet_requests_total{code="200"})')) === 50, {
      what: '50 requests',
    });
    const { node } = (await client.get('/api/me')).json<{ node: string }>();
    await cluster.kill(node);
    // Of a POST that was under way nobody could say whether it ran.
    await count(50, 'GET');
    await cluster.settled();
    const all = 'sum(limpet_requests_total{code="200"})';
    await waitUntil(async () => (await numberOf(all)) === 101, { what: 'the requests before and after the death' });
    expect(await numberOf('sum(limpet_response_latency_seconds_count)')).toBe(101);
    expect(await numberOf('sum(limpet_session_size_bytes_count)')).toBeGreaterThanOrEqual(50);
    await waitUntil(async () => (await numberOf(`limpet_starts_total{process="${node}"}`)) === 2);
    await waitUntil(async () => (await numberOf('sum(limpet_node_up)')) === 3);
    const names = new Set(
      (await query('{job="limpet"}')).map(({ metric }) => metric.__name__?.replace(/_(?:bucket|sum|count)$/, '')),
    );
    // Those of repositories are there when sessions are in one, and those of certificates with TLS.
    const own = Object.keys(metrics).filter((name) => !/^limpet_(?:repository|certificate)_/.test(name));
    expect(own.filter((name) => !names.has(name))).toEqual([]);
    client.close();
    const text = (await fetchAdmin(cluster.adminUrl, '/metrics')).body;
    const file = join(cluster.folder, 'metrics.txt');
    writeFileSync(file, text);
    const lint = await runCommand('sh', ['-c', `promtool check metrics < "${file}"`]);
    expect(lint).toEqual({ code: 0, stdout: '', stderr: '' });
  },
);

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { fetchAdmin, type StatusJson } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

const apps = {
  throws: "throw new Error('no database today');",
  silent: 'setInterval(() => {}, 1000);',
  exits: 'process.exit(3);',
  half: `import { createServer } from 'node:http';
    if (process.env.LIMPET_NODE === 'n2') throw new Error('n2 has no disk');
    createServer((req, res) => res.end('fine')).listen(process.env.PORT);`,
} as const;

type Name = keyof typeof apps;
const clusters = new Map<Name, SpawnedCluster>();

// All at once: each waits most of the time, between one start and the next.
beforeAll(async () => {
  for (const [name, text] of Object.entries(apps) as [Name, string][]) {
    const folder = temporaryFolder();
    writeFileSync(join(folder, 'app.mjs'), text);
    const flags = name === 'silent' ? ['--ready-timeout', '1s'] : [];
    clusters.set(name, await startClusterForFile({ app: 'app.mjs', folder, nodes: 2, flags, waitReady: false }));
  }
});
afterAll(() => endClusters());

function clusterOf(name: Name): SpawnedCluster {
  const cluster = clusters.get(name);
  if (!cluster) throw new Error(`no cluster ${name}`);
  return cluster;
}

const wrong: readonly (readonly [string, Name, RegExp])[] = [
  ['throws at start', 'throws', /no database today|its own error is shown above/],
  ['does not listen', 'silent', /did not listen/],
  ['exits at once', 'exits', /exit 3/],
];

test.each(wrong)('exits with 1 for an app that %s, says why, and leaves no process', async (_, name, reason) => {
  const cluster = clusterOf(name);
  expect(await cluster.ended()).toBe(1);
  const last = cluster.events.at(-1);
  expect(last).toMatchObject({ level: 'fatal', code: 'LIMPET_ALL_NODES_FAILED', msg: expect.stringMatching(reason) });
  await waitUntil(() => cluster.pids().length === 0, { what: 'the last process to end' });
});

test('tries each node 5 times if the app throws at its start, and shows the error once', async () => {
  const { events, ended } = clusterOf('throws');
  await ended();
  const shown = events.filter(({ event, msg }) => !event && String(msg).includes('Error: no database today'));
  expect(shown.map(({ level }) => level)).toEqual(['info']);
  const starts = events.filter(({ event }) => event === 'start-failed' || event === 'node-failed');
  expect(starts.filter(({ node }) => node === 'n1')).toHaveLength(5);
  expect(starts.filter(({ node }) => node === 'n2')).toHaveLength(5);
});

test('serves with one node if the other cannot start, and the status says why', async () => {
  const cluster = clusterOf('half');
  const status = await waitUntil(
    async () => {
      const now = await cluster.status();
      return now.nodes.some(({ givenUp }) => givenUp) ? now : null;
    },
    { what: 'n2 to be given up' },
  );
  const reasonIn = ({ nodes }: StatusJson) => nodes.find(({ id }) => id === 'n2')?.reason;
  const asked = await runLimpet(['status', '--json', '--run-dir', cluster.runDir]);
  expect(reasonIn(JSON.parse(asked.stdout))).toContain('n2 has no disk');
  // Everybody on the machine can ask the admin port: the app's words are for who can read its output.
  expect(status && reasonIn(status)).toBe(
    'Error, see limpet logs n2. If the app cannot run twice, as when it locks its data, start Limpet with --nodes 1',
  );
  const seen = await Promise.all(
    ['/api/status', '/api/timeline'].map(async (path) => (await fetchAdmin(cluster.adminUrl, path)).body),
  );
  expect(seen.join()).not.toContain('no disk');
  expect((await fetchOnce(cluster.url)).body).toBe('fine');
});

test('does not run the app on a Node whose responses bypass the gate, and says why', async () => {
  const folder = temporaryFolder();
  const bypass = `require('node:http').ServerResponse.prototype._writeRaw = function (data) {
    require('node:fs').writeSync(this.socket._handle.fd, data);
  };`;
  writeFileSync(join(folder, 'bypass.cjs'), bypass);
  writeFileSync(join(folder, 'app.mjs'), "console.log('the app runs');");
  const env = { NODE_OPTIONS: '--require ./bypass.cjs' };
  const cluster = await startClusterForFile({ app: 'app.mjs', folder, nodes: 1, env, waitReady: false });
  expect(await cluster.ended()).toBe(1);
  expect(cluster.output()).toContain('LIMPET_GATE_BYPASSED: under Node');
  expect(cluster.output()).not.toContain('the app runs');
});

test.each([
  ['throws the refusal', "require('node:cluster').fork();"],
  ['swallows the refusal', "try { require('node:cluster').fork(); } catch { setTimeout(process.exit, 500, 1); }"],
])('explains at the first try and in the last line why an app fails that forks itself and %s', async (_, text) => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), text);
  const flags = ['--nodes', '2', '--port', '0', '--admin-port', '0', '--log', 'pretty'];
  const { code, stdout, stderr } = await runLimpet(['start', 'app.cjs', ...flags], { folder });
  expect(code).toBe(1);
  expect((stdout + stderr).match(/the app calls fork/g), stdout + stderr).toHaveLength(2);
});

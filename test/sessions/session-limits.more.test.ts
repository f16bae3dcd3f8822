import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

interface Heaviest {
  readonly sessions: readonly {
    readonly hash: string;
    readonly id?: string;
    readonly bytes: number;
    readonly attributes: readonly (readonly [string, number])[];
  }[];
}

async function heaviest(cluster: SpawnedCluster, ...flags: readonly string[]): Promise<Heaviest> {
  const found = await runLimpet(['sessions', '--top', '--json', ...flags, '--run-dir', cluster.runDir]);
  return JSON.parse(found.stdout);
}

const written = (cluster: SpawnedCluster): string => {
  const logs = join(cluster.runDir, 'logs');
  return readdirSync(logs)
    .map((name) => readFileSync(join(logs, name), 'utf8'))
    .join('\n');
};

test('names a heavy session, refuses one that is too large, and treats a full node as the options say', async () => {
  const limits = ['--session-warn-bytes', '2k', '--session-bytes', '8k', '--node-sessions', '2'];
  const cluster = await startCluster({ nodes: 1, flags: limits });
  const [user, other, third] = [new Client(cluster.url), new Client(cluster.url), new Client(cluster.url)];
  expect((await user.post('/append', 'x'.repeat(3_000))).status).toBe(200);
  expect((await other.post('/api/counter')).status).toBe(200);

  // One value alone: refused where it is assigned, so the app answers. Several together: Limpet does. Nothing of it is kept.
  const alone = await user.post('/append', 'y'.repeat(6_000));
  expect([alone.status, alone.outcome]).toEqual([500, null]);
  const left = 8 * 1024 - ((await heaviest(cluster)).sessions[0]?.bytes ?? 0);
  const filling = 'y'.repeat(left - 6); // An entry of a list takes 5 bytes beside its text.
  expect((await user.post('/append', filling)).status).toBe(200);
  const refused = await user.post('/api/counter');
  expect([refused.status, refused.outcome]).toEqual([500, 'too-large']);
  expect((await user.get('/list')).json().list).toEqual(['x'.repeat(3_000), filling]);

  // Full: only whoever has no session yet is turned away, and only where one would begin.
  const full = await third.post('/api/counter');
  expect([full.status, full.outcome, full.headers['retry-after']]).toEqual([503, 'full', '1']);
  expect(third.cookies.size).toBe(0);
  // The operator is told once.
  expect((await third.post('/api/counter')).outcome).toBe('full');
  const why = '--node-sessions allows 2; add nodes or raise the limit';
  await waitUntil(() => cluster.events.some(({ msg }) => String(msg).includes(why)), { what: 'the log to say so' });
  const { stdout } = await runLimpet(['status', '--run-dir', cluster.runDir]);
  expect(stdout).toContain(`n1 is full: it has refused new sessions: ${why}\n`);
  expect((await third.get('/api/me')).status).toBe(200);
  expect((await other.post('/api/counter')).json().count).toBe(2);

  // The list, the log and the status name the same session and the same bytes.
  const [first] = (await heaviest(cluster)).sessions;
  const [attribute, bytes] = first?.attributes[0] ?? [];
  expect([first?.id, attribute]).toEqual([undefined, 'list']);
  expect(first?.bytes).toBe(bytes);
  const said = new RegExp(
    `session ${first?.hash} has (3,0\\d\\d) bytes, more than 2,048: its heaviest attribute is "list" with \\1;`,
    'g',
  );
  await waitUntil(() => said.test(written(cluster)), { what: `the output to match ${said}` });
  expect(written(cluster).match(said)).toHaveLength(1);
  const id = user.cookies.get('JSESSIONID');
  expect((await heaviest(cluster, '--ids')).sessions[0]?.id).toBe(id);
  const [node] = (await cluster.status()).nodes as unknown as { sessionShare: number; memoryBytes: number }[];
  expect(node?.memoryBytes).toBeGreaterThan(1e7);
  expect(node?.sessionShare).toBeLessThan(0.5);

  // Whoever leaves makes room.
  expect((await other.post('/logout')).status).toBeLessThan(400);
  expect((await third.post('/api/counter')).status).toBe(200);
  expect(cluster.events.filter(({ msg }) => String(msg).includes('--node-sessions'))).toHaveLength(1);
});

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, limpetBin, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { runCommand, runLimpet } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Commands that look into a running cluster, and the live view in a real terminal. */

let cluster: SpawnedCluster;
let user: Client;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 3 });
  user = new Client(cluster.url);
});
afterAll(() => {
  user?.close();
  endClusters();
});

const limpet = (...args: readonly string[]) => runLimpet(args, { folder: cluster.folder });

test('limpet why names the primary and the buddy of a session cookie', async () => {
  const { node } = (await user.post('/api/counter')).json();
  const { code, stdout } = await limpet('why', user.cookieHeader, '--json');
  const { primary, ranks, held } = JSON.parse(stdout);
  expect([code, primary, held.version]).toEqual([0, node, 1]);
  expect(ranks.map(({ role }: { role: string }) => role)).toEqual(['primary', 'buddy', 'spare']);
  expect(stdout).not.toContain(user.cookies.get('JSESSIONID'));
  await cluster.kill(String(node));
  expect((await user.get('/api/counter')).json().node).toBe(ranks[1].node);
  await cluster.settled();
  const forged = await limpet('why', 'JSESSIONID=A');
  expect([forged.code, forged.stderr]).toEqual([1, expect.stringContaining('not the id of a session')]);
});

test('limpet curl reaches each node, opens a session only at its primary, and shows no internal header', async () => {
  for (const node of ['n1', 'n2', 'n3']) {
    const response = await limpet('curl', node, '/api/me', '-i');
    expect(response.stdout).toContain(`"node":"${node}"`);
    expect(response.stdout.toLowerCase()).not.toContain('limpet-');
  }
  const { node, count } = (await user.get('/api/counter')).json();
  const before = await limpet('curl', String(node), '/api/counter', '-X', 'POST', '-b', user.cookieHeader);
  expect(JSON.parse(before.stdout)).toEqual({ node, count: Number(count) + 1 });
  // It was committed like any other write.
  expect((await user.get('/api/counter')).json().count).toBe(Number(count) + 1);
  const other = node === 'n1' ? 'n2' : 'n1';
  const refused = await limpet('curl', other, '/api/counter', '-b', user.cookieHeader);
  expect([refused.code, refused.stderr]).toEqual([1, expect.stringContaining(`this session is on ${node}`)]);
});

test('limpet top shows the cluster, asks before a kill, fits a smaller window, and restores the terminal', async () => {
  const name = `limpet-test-${randomBytes(4).toString('hex')}`;
  const tmux = async (...args: readonly string[]) => {
    const { code, stdout, stderr } = await runCommand('tmux', ['-L', name, ...args], { folder: cluster.folder });
    expect([code, stderr], args.join(' ')).toEqual([0, '']);
    return stdout;
  };
  const shown = () => tmux('capture-pane', '-p', '-J', '-S', '-100');
  const sees = (text: string) =>
    waitUntil(async () => (await tmux('capture-pane', '-p')).includes(text), { what: text });
  // Twice: once it is left by a key, once by a signal.
  const top = `sh -c 'echo $$ > pid; exec "${process.execPath}" "${limpetBin}" top'; echo "exit $?"; stty -g | cksum`;
  await tmux('new-session', '-d', '-x', '100', '-y', '24', `stty -g | cksum; ${top}; read line; ${top}; sleep 100`);
  try {
    await sees('settled');
    await sees(' ▸ n1');
    await tmux('send-keys', 'Down');
    await sees(' ▸ n2');
    const { pid } = (await cluster.status()).nodes[1] ?? {};
    await tmux('send-keys', 'k');
    await sees('kill -9 n2?');
    await tmux('send-keys', 'n');
    await sees('q quit');
    expect((await cluster.status()).nodes[1]?.pid).toBe(pid);
    await tmux('send-keys', 'k');
    await tmux('send-keys', 'y');
    await sees('n2 died (SIGKILL)');
    await tmux('resize-window', '-x', '60', '-y', '12');
    await waitUntil(async () => (await tmux('capture-pane', '-p')).split('\n').length <= 13);
    await sees('↑↓ choose');
    await tmux('send-keys', 'q');
    await sees('exit 0');
    await tmux('send-keys', 'Enter');
    await sees(' ▸ n1');
    process.kill(Number(readFileSync(join(cluster.folder, 'pid'), 'utf8')), 'SIGTERM');
    await sees('exit 143');
    // What was there before is there again, and the terminal works as it did.
    const [settings, ...lines] = (await shown()).split('\n').filter(Boolean);
    expect(lines).toEqual(['exit 0', settings, 'exit 143', settings]);
  } finally {
    await tmux('kill-server');
  }
});

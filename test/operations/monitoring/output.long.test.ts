import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** What users and apps say, and what of it comes out of the commands. */

let cluster: SpawnedCluster;
let user: Client;
beforeAll(async () => {
  const app = fileURLToPath(new URL('../../apps/cases/talkative-app.mjs', import.meta.url));
  cluster = await startClusterForFile({ app, nodes: 1 });
  user = new Client(cluster.url);
});
afterAll(() => {
  user.close();
  endClusters();
});

const command = async (...args: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await runLimpet([...args, '--run-dir', cluster.runDir]);
  expect([args, code, stderr]).toEqual([args, 0, '']);
  return stdout;
};

test('limpet start and limpet logs keep JSON lines of 20 KB, 64 KiB and 1 MB whole', async () => {
  const sizes = [20_000, 65_536, 1_000_000];
  for (const size of sizes) await user.get(`/?size=${size}`);
  const sizesIn = (lines: readonly string[]): readonly number[] =>
    lines.flatMap((line) => {
      const json = /^(?:[\d-]{10} [\d:.]{12} info {2}n1 )?(\{"msg":"ordered".*\})$/.exec(line)?.[1];
      return json === undefined ? [] : [JSON.parse(json).items.length];
    });
  const told = (): readonly number[] => sizesIn(cluster.events.map(({ msg }) => String(msg)));
  await waitUntil(() => told().length === sizes.length, { what: 'limpet start to print them' });
  expect(told()).toEqual(sizes);
  expect(sizesIn((await command('logs', 'n1')).split('\n'))).toEqual(sizes);
  expect(sizesIn((await command('logs', '--lines', '2')).split('\n'))).toEqual(sizes.slice(1));
});

test('no command acts on an escape sequence or a line end that a user has sent', async () => {
  const text = '\x1b[2J\x1b[31mall is lost\nn9 forged';
  await user.get(`/?text=${encodeURIComponent(text)}`);
  await waitUntil(() => cluster.output().includes('all is lost'), { what: 'limpet start to print it' });
  const [{ hash }] = JSON.parse(await command('sessions', '--top', '--json')).sessions;
  const printed = {
    start: cluster.output(),
    logs: await command('logs'),
    'logs n1': await command('logs', 'n1'),
    sessions: await command('sessions', '--top'),
    session: await command('session', hash),
    curl: await command('curl', 'n1', '/', '-i'),
  };
  for (const [name, shown] of Object.entries(printed)) {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: they are what is looked for
    expect([name, /[\x00-\x08\x0b-\x1f\x7f-\x9f]/.test(shown)]).toEqual([name, false]);
  }
  expect(printed.logs).toContain('n1 \\u001b[2Jall is lost\n');
  expect(printed.sessions).toContain('\\u001b[2Jall is lost\\u000an9 forged 34');
  expect(printed.session).toContain('  \\u001b[2Jall is lost\\u000an9 forged 34\n');
  expect(printed.curl).toMatch(/^x-said: of .*\\u009b2J$/m);
});

test('log and status name the option of a refusing limit once, and logs are in order of time', async () => {
  const headers = { cookie: `sso=${'v'.repeat(50_000)}` };
  for (let sent = 0; sent < 3; sent++) expect((await fetchOnce(cluster.url, { headers })).status).toBe(431);
  await waitUntil(() => cluster.output().includes('--cookie-bytes'), { what: 'the warning' });
  await expect.poll(async () => (await command('status')).match(/--cookie-bytes/g)).toHaveLength(1);
  await user.get('/?text=afterwards');
  const found = (await command('logs')).match(/all is lost|warn {2}b1 refused|afterwards/g);
  expect(found).toEqual(['all is lost', 'warn  b1 refused', 'afterwards']);
});

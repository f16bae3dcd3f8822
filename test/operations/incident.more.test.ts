import { mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import {
  endClusters,
  type SpawnedCluster,
  startCluster,
  startClusterForFile,
  temporaryFolder,
} from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const folder = temporaryFolder();
function save(name: string, text: string): void {
  mkdirSync(dirname(join(folder, name)), { recursive: true });
  writeFileSync(join(folder, name), text);
}

let cluster: SpawnedCluster;
beforeAll(async () => {
  save('routes.mjs', "export default 'a';");
  save('words.json', '"a"');
  save('node_modules/library/index.js', "module.exports = 'a';");
  save(
    'app.mjs',
    `import { createServer } from 'node:http';
    import { createRequire } from 'node:module';
    import library from 'library';
    import routes from './routes.mjs';
    const words = createRequire(import.meta.url)('./words.json');
    createServer((req, res) => {
      if (req.url === '/crash') throw new TypeError('no such order');
      res.end(routes + words + library);
    }).listen(process.env.PORT);`,
  );
  cluster = await startClusterForFile({ folder, app: 'app.mjs', nodes: 2 });
});
afterAll(endClusters);

const served = async (): Promise<string> => (await fetchOnce(cluster.url)).body;
const pids = async () => (await cluster.status()).nodes.map(({ pid }) => pid);

describe('limpet reload', () => {
  test('restarts nothing if only a file has changed that the app has not loaded, and names limpet restart', async () => {
    const before = await pids();
    save('unused.mjs', '');
    expect(await operate(cluster, 'reload')).toMatch(/nothing has changed\n.*limpet restart/);
    expect(await pids()).toEqual(before);
  });

  test.each([
    ['routes.mjs', "export default 'new routes';", 'new routes'],
    ['words.json', '"new words"', 'new words'],
    ['node_modules/library/index.js', "module.exports = 'new library';", 'new library'],
  ])('returns when the new %s is served, even if that has an old date', async (name, text, body) => {
    save(name, text);
    utimesSync(join(folder, name), 0, 0);
    expect(await operate(cluster, 'reload')).toContain(`${name} has changed`);
    expect(await served()).toContain(body);
  });

  test('fails while a node does not start, and succeeds when the missing file is there', async () => {
    const [before, { nodes }] = [await served(), await cluster.settled()];
    save('routes.mjs', "export { default } from './later.mjs';");
    const failed = await runLimpet(['reload'], { folder });
    expect(failed).toMatchObject({ code: 1, stderr: expect.stringContaining('later.mjs') });
    expect(failed.stderr).toMatch(new RegExp(`^limpet: the restart has stopped at ${nodes[0]?.id}`));
    expect(failed.stderr).not.toContain('LIMPET_BAD_COMMAND');
    expect(await served()).toBe(before);
    save('later.mjs', "export default 'found';");
    expect(JSON.parse(await operate(cluster, 'reload', '--json')).differences).toMatchObject([{ option: 'code' }]);
    expect(await served()).toContain('found');
  });

  test('restarts nothing after a rollback, names the commands that load the code on disk, and works again after a restart', async () => {
    save('routes.mjs', "export default 'withdrawn';");
    await operate(cluster, 'deploy', '--over', '0s', '--keep-old', '1h');
    await operate(cluster, 'rollback');
    await waitUntil(async () => (await cluster.status()).nodes.length === 2);
    const before = await pids();
    expect(await operate(cluster, 'reload')).toMatch(/routes\.mjs has changed.*limpet deploy or limpet restart/);
    expect(await pids()).toEqual(before);

    await operate(cluster, 'restart');
    save('routes.mjs', "export default 'repaired';");
    await operate(cluster, 'reload');
    expect(await served()).toContain('repaired');
  });
});

describe('limpet logs', () => {
  test("shows each operation that limpet start has printed, and a death after the app's last words", async () => {
    await operate(cluster, 'restart');
    await operate(cluster, 'deploy', '--over', '0s', '--name', 'logged');
    const { nodes } = await cluster.settled();
    await fetchOnce(`${cluster.url}/crash`, { method: 'POST' });
    await waitUntil(() => cluster.events.some(({ event }) => event === 'death'));
    const lines = (await operate(cluster, 'logs', '--lines', '1000', '--raw')).split('\n');
    const printed = cluster.events.flatMap(({ event, msg }) => (event === 'operation' ? String(msg) : []));
    expect(printed.join()).toMatch(/was restarted.*logged/);
    expect(lines.filter((line) => printed.includes(line))).toEqual(printed);
    expect(lines.join('\n')).toMatch(
      new RegExp(`TypeError: no such order\n[^]*^(?:${nodes.map(({ id }) => id).join('|')}) died \\(exit 1\\)$`, 'm'),
    );
  });

  test('goes on in a new file when the old one is deleted, and shows time and level after the stop', async () => {
    const app = join(folder, 'app.mjs');
    const own = await startCluster({ app, nodes: 1 });
    rmSync(join(own.runDir, 'logs', 'supervisor.log'));
    await operate(own, 'kill', 'n1');
    expect((await runLimpet(['start', app], { folder: own.folder })).code).toBe(1);
    await own.stop();
    const shown = await operate(own, 'logs', 'supervisor');
    expect(shown).toMatch(
      /^[\d-]{10} [\d:.]{12} warn {2}supervisor n\d died \(SIGKILL\)$[\s\S]*supervisor stopped after/m,
    );
    // The refused start was not this cluster's.
    expect(shown).not.toContain('[LIMPET_');
  });
});

import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { endClusters } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';
import { startReloadedApp } from './reloaded-app.ts';

let site: Awaited<ReturnType<typeof startReloadedApp>>;
beforeAll(async () => {
  site = await startReloadedApp();
});
afterAll(endClusters);

describe('limpet reload', () => {
  test('restarts nothing if only a file has changed that the app has not loaded, and names limpet restart', async () => {
    const { cluster, save, pids } = site;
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
    const { folder, cluster, save, served } = site;
    save(name, text);
    utimesSync(join(folder, name), 0, 0);
    expect(await operate(cluster, 'reload')).toContain(`${name} has changed`);
    expect(await served()).toContain(body);
  });

  test('fails while a node does not start, and succeeds when the missing file is there', async () => {
    const { folder, cluster, save, served } = site;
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
});

describe('limpet logs', () => {
  test("shows each operation that limpet start has printed, and a death after the app's last words", async () => {
    const { cluster } = site;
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
});

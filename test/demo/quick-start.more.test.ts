import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { repositoryRoot } from '../repository/tree.ts';
import { Client } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { type CommandResult, runCommand } from '../support/command.ts';
import { readersFolder } from '../support/docs/example-folder.ts';
import { commandBlocks } from '../support/docs/page-commands.ts';
import { readmeApp } from '../support/docs/readme-app.ts';
import { savedWordFor } from '../support/shared-memory.ts';
import { waitUntil } from '../support/wait-until.ts';

/** The commands of the README and the tutorial, run as they are written. Only the ports differ. */

const commandsOf = (page: string, heading?: string): readonly string[] =>
  commandBlocks
    .filter((block) => block.page === page && (heading === undefined || block.heading === heading))
    .flatMap((block) => block.commands);

const [loadDemo = '', loadExpress = ''] = commandsOf(
  'docs/load-tests.md',
  'Load a signed-in session with plain autocannon',
);
const freePorts = { LIMPET_PORT: '0', LIMPET_ADMIN_PORT: '0' };

function expectOnlySuccesses({ code, stderr }: CommandResult): void {
  expect([code, stderr]).toEqual([0, expect.stringMatching(/requests in/)]);
  expect(stderr).not.toMatch(/non 2xx|errors/);
}

/** Signs in until the session is on that node, as a reader would use the name that the page shows. */
async function signInAt(url: string, node: string): Promise<Client> {
  const user = new Client(url);
  onTestFinished(() => user.close());
  await waitUntil(async () => {
    user.cookies.clear();
    await user.post('/sign-in', 'account=ann', { headers: { 'content-type': 'application/x-www-form-urlencoded' } });
    return (await user.get('/api/me')).json().node === node;
  });
  return user;
}

test("the README's quick start shows a buddy that serves, and a load that loses nothing", async () => {
  const [start = '', kill = '', ...others] = commandsOf('README.md', 'Quick start');
  const [dashboard = '', load = ''] = commandsOf('README.md', 'Explore the demo');
  expect([start, others]).toEqual(['npm ci && npm start', ['npm test']]);
  const folder = temporaryFolder();
  const env = { ...freePorts, LIMPET_RUN_DIR: join(folder, '.limpet') };
  const through = () => ['bash', '-c', `cd '${repositoryRoot}' && exec npm start`];
  const cluster = await startCluster({ folder, env, through });
  const run = (command: string) =>
    runCommand('bash', ['-c', command.replaceAll('http://127.0.0.1:8080', cluster.url)], {
      folder: repositoryRoot,
      env,
      timeoutMs: 90_000,
    });

  const user = await signInAt(cluster.url, 'n2');
  await user.get('/overview');
  const before = (await user.get('/balance')).body;
  const buddy = /its buddy takes over: <b>(n\d)</.exec(before)?.[1];
  expect(before.replaceAll(/<[^>]+>/g, '')).toContain(kill);
  expect(await run(kill)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^n2 died \(SIGKILL\)$.*^ {2}n2 stays down for +20 s$/ms),
  });
  expect((await user.get('/overview')).body).toMatch(
    new RegExp(`n2 died .* ago\\. Its buddy ${buddy} serves you now\\. Your session is whole: .* all 2 pages`),
  );

  expect((await run(dashboard)).stdout).toContain(`${cluster.adminUrl}/#token=`);

  const loaded = await run(load);
  expect(loaded).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^autocannon loads .*Latency.*^n3 was killed under the load/ms),
  });
  expect(loaded.stdout).toMatch(/failed requests +\d+ of .*\n {2}lost sessions +0\n {2}lost writes +0\n$/);

  const countSessions = async () =>
    (await cluster.status()).nodes.reduce((sum, { sessions }) => sum + sessions.primary, 0);
  await cluster.settled();
  await expect.poll(countSessions).toBeGreaterThan(200);
  expectOnlySuccesses(await run(loadDemo));
  expect(cluster.output()).not.toContain('Content-Length');
  await run('npm stop');
  expect(await cluster.ended()).toBe(0);
});

test('the tutorial keeps one session through a kill, a change of the code and a load', async () => {
  const [, start, ...commands] = commandsOf('docs/getting-started.md');
  expect([start, commands.at(-1)]).toEqual(['npx limpet start app.mjs --nodes 4', 'npx limpet stop']);
  const { folder, path } = readersFolder();
  const save = (text: string): void =>
    writeFileSync(
      join(folder, 'app.mjs'),
      text.replaceAll(/from '(.+)'/g, (_, name) => `from '${import.meta.resolve(name)}'`),
    );
  save(readmeApp);
  const cluster = await startCluster({ folder, app: 'app.mjs' });
  const env = { PATH: `${path}:${join(repositoryRoot, 'node_modules/.bin')}` };
  const run = (command: string) =>
    runCommand('bash', ['-c', command.replaceAll('http://127.0.0.1:8080', cluster.url)], {
      folder,
      env,
      timeoutMs: 90_000,
    });
  const findNode = () =>
    waitUntil(async () => (await cluster.status()).nodes.find(({ sessions }) => sessions.primary > 0)?.id);

  const pages: string[] = [];
  for (const command of commands.slice(0, -1)) {
    if (command.includes('restart')) save(readmeApp.replace('`visit', '`hello'));
    const { code, stdout, stderr } = await run(
      command.includes('kill') ? command.replace('n2', (await findNode()) ?? '') : command,
    );
    expect(code, `${command}: ${stderr}`).toBe(0);
    if (command.startsWith('curl')) pages.push(stdout);
  }
  expect(pages).toEqual(['visit 1\n', 'visit 2\n', 'visit 3\n', 'hello 4\n']);

  expectOnlySuccesses(await run(loadExpress));
  expect((await run('npx limpet stop')).code).toBe(0);
  // The tutorial's session, and the one that all requests of the load have shared.
  await waitUntil(() => cluster.output().includes(`"2 sessions ${savedWordFor(cluster.runDir)}`));
});

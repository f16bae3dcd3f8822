import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { temporaryFolder } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));
const page = readFileSync(join(root, 'docs/exports.md'), 'utf8');
const readme = readFileSync(join(root, 'README.md'), 'utf8');

/** A folder with the README's app and a program beside it, as somebody has it who has installed limpet. */
function projectWith(program: string): string {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(join(root, 'packages/limpet'), join(folder, 'node_modules/limpet'));
  for (const name of ['express', 'express-session'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  writeFileSync(join(folder, 'app.mjs'), /^`app\.mjs`:\n\n```js\n(.*?)^```$/ms.exec(readme)?.[1] ?? '');
  writeFileSync(join(folder, 'program.mjs'), program);
  return folder;
}

const run = (folder: string) => runCommand('node', ['program.mjs'], { folder, timeoutMs: 200_000 });

test('the example of docs/exports.md keeps its session while every node is killed, and ends by itself', async () => {
  const example = /^```js\n(import \{ startCluster \}.*?)^```$/ms.exec(page)?.[1] ?? '';
  const { code, stdout, stderr } = await run(projectWith(example));
  expect([code, stderr]).toEqual([0, '']);
  expect(stdout.split('\n').filter(Boolean)).toEqual(['visit 1', ' visit 2']);
});

test('startCluster throws all problems at once, prints nothing, and listens to no signal', async () => {
  const folder = projectWith(`
    import { startCluster } from 'limpet/cluster';
    const codes = [];
    const wrong = [{ app: 'app.mjs', prot: 1, nodes: 0 }, { port: 0 }, { app: 'none.mjs' }, { app: 'fails.mjs', nodes: 1, port: 0, adminPort: 0 }];
    for (const options of wrong) await startCluster(options).catch(({ code, message }) => codes.push([code, message]));
    const signals = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1'].filter((name) => process.listenerCount(name) > 0);
    console.log(JSON.stringify({ codes, signals }));
  `);
  writeFileSync(join(folder, 'fails.mjs'), 'throw new Error("no database")');
  const { code, stdout, stderr } = await run(folder);
  expect([code, stderr]).toEqual([0, '']);
  expect(JSON.parse(stdout)).toEqual({
    signals: [],
    codes: [
      [
        'LIMPET_OPTIONS',
        expect.stringMatching(/"prot" in the options of startCluster: did you mean port.*\n.*"nodes"/),
      ],
      ['LIMPET_OPTIONS', expect.stringContaining('give app, static, upstream or pools')],
      ['LIMPET_APP_FILE', expect.stringContaining('none.mjs')],
      ['LIMPET_ALL_NODES_FAILED', expect.stringContaining('no database')],
    ],
  });
  expect(existsSync(join(folder, '.limpet/cluster.json'))).toBe(false);
});

test('status() counts a new session of a quiet site, although it cannot wait for a report', async () => {
  const folder = projectWith(`
    import { setTimeout as sleep } from 'node:timers/promises';
    import { startCluster } from 'limpet/cluster';
    const cluster = await startCluster({ app: 'app.mjs', nodes: 2, port: 0, adminPort: 0 });
    // Long enough for the cluster to become idle.
    await sleep(15_000);
    await fetch(cluster.url);
    while (cluster.status().nodes.every(({ sessions }) => sessions.primary === 0)) await sleep(20);
    await cluster.stop();
  `);
  const env = { NODE_OPTIONS: `-r "${join(root, 'test/fixtures/clocks/no-idle-turns.cjs')}"` };
  expect(await runCommand('node', ['program.mjs'], { folder, env, timeoutMs: 200_000 })).toMatchObject({ code: 0 });
});

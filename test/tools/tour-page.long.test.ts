import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../house/tree.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';
import { commandBlocks } from '../support/docs/page-commands.ts';

test('the tour, command by command: a node is killed under the load, and nothing is lost', async () => {
  const commands = commandBlocks
    .filter(({ heading }) => heading === 'Kill a node under load')
    .flatMap((block) => block.commands);
  const [install, start = '', load = '', kill = '', autocannon = ''] = commands;
  expect([install, commands.length]).toEqual(['npm ci', 5]);

  const folder = temporaryFolder();
  const env = { LIMPET_RUN_DIR: join(folder, '.limpet'), LIMPET_PORT: '0', LIMPET_ADMIN_PORT: '0' };
  const inRepository = (command: string) => ['bash', '-c', `cd '${repositoryRoot}' && exec ${command}`] as const;
  const cluster = await startCluster({ folder, env, through: () => inRepository(start) });
  const run = (command: string) => {
    const [program, ...args] = inRepository(command.replace('http://127.0.0.1:8080', cluster.url));
    return runCommand(program, args, { env, timeoutMs: 90_000 });
  };

  const loaded = run(load);
  const killed = await run(kill);
  expect([killed.code, killed.stdout]).toEqual([0, expect.stringMatching(/^n2 died \(SIGKILL\)$/m)]);
  expect(await loaded).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('every session holds what was acknowledged'),
  });
  const { code, stderr } = await run(autocannon);
  expect([code, stderr]).toEqual([0, expect.stringMatching(/requests in/)]);
  await run('npm stop');
  expect(await cluster.ended()).toBe(0);
});

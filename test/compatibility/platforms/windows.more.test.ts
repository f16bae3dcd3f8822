import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { counterApp, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';

test('names WSL on Windows in the first command of each npm script of the README', async () => {
  const read = (name: string): string => readFileSync(join(repositoryRoot, name), 'utf8');
  const { scripts } = JSON.parse(read('package.json'));
  const named = [...read('README.md').matchAll(/npm (?:run )?(?!ci|install)([a-z]+)/g)].map(([, name = '']) => name);
  const firstOf = (name: string): string => {
    const [first = ''] = scripts[name].split(' && ');
    return first === 'npm run --silent build' ? firstOf('build') : first;
  };
  const commands = new Set(named.filter((name) => name in scripts).map(firstOf));
  expect(commands.size).toBeGreaterThan(1);
  const asWindows = 'data:text/javascript,Object.defineProperty(process, "platform", { value: "win32" })';
  for (const command of commands) {
    const [program = '', ...args] = command.split(' ');
    const result = await runCommand(program, ['--import', asWindows, ...args], { folder: repositoryRoot });
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('WSL') });
  }
});

test.each(['sockets', 'modes'])('names a remedy that works for a Windows drive in WSL without %s', async (lack) => {
  const env = {
    NODE_OPTIONS: `--require="${join(repositoryRoot, 'test/fixtures/platforms/as-windows-drive.cjs')}"`,
    DRIVE_LACKS: lack,
  };
  const folder = temporaryFolder();
  const start = ['start', counterApp, '--nodes', '1', '--port', '0', '--admin-port', '0', '--log', 'pretty'];
  const { code, stdout, stderr } = await runLimpet(start, { folder, env });
  expect([code, stdout + stderr]).toEqual([1, expect.stringMatching(/WSL.* home folder.*--run-dir/s)]);
  const elsewhere = { ...env, LIMPET_RUN_DIR: join(temporaryFolder(), 'run') };
  const withoutFlag = (command: readonly string[]) => command.toSpliced(command.indexOf('--run-dir'), 2);
  const cluster = await startCluster({ folder, nodes: 1, env: elsewhere, through: withoutFlag });
  expect(await cluster.stop()).toBe(0);
});

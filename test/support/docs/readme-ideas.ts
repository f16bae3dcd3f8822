import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { tableUnder } from '../../repository/markdown.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../cluster.ts';
import { runCommand } from '../command.ts';

/** The rows of the README's table of things to try. */
export const ideas = tableUnder(readFileSync(join(repositoryRoot, 'README.md'), 'utf8'), '## Six things to try')
  .slice(2)
  .map(([, cell = '', seen = '']) => ({ command: /^`(npm [^`]+)`$/.exec(cell)?.[1] ?? '', seen }));

/** Runs a command that starts the demo, on free ports. */
export function startDemo(command: string, nodes: number, start = startCluster): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  const ports = { LIMPET_PORT: '0', LIMPET_ADMIN_PORT: '0' };
  const env = { ...ports, LIMPET_NODES: String(nodes), LIMPET_RUN_DIR: join(folder, '.limpet') };
  const through = () => ['bash', '-c', `cd '${repositoryRoot}' && exec ${command}`];
  return start({ folder, nodes, env, through });
}

/** Runs a command in the clone, expects success, and returns its output. */
export async function run({ runDir }: SpawnedCluster, command: string): Promise<string> {
  const options = { folder: repositoryRoot, env: { LIMPET_RUN_DIR: runDir }, timeoutMs: 90_000 };
  const { code, stdout, stderr } = await runCommand('bash', ['-c', command], options);
  expect(code, `${command}: ${stderr}`).toBe(0);
  return stdout;
}

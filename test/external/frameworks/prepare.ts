import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { runCommand } from '../../support/command.ts';
import { installLocked } from '../../support/locked-packages.ts';

export const suiteFolder = fileURLToPath(new URL('.', import.meta.url));
const repository = fileURLToPath(new URL('../../../', import.meta.url));
const modules = join(suiteFolder, 'node_modules');

/** The environment of builds and apps: the suite's programs, which send nothing to their makers. */
export const frameworkEnv = {
  PATH: `${join(modules, '.bin')}:${process.env['PATH']}`,
  NODE_ENV: 'production',
  NEXT_TELEMETRY_DISABLED: '1',
  ASTRO_TELEMETRY_DISABLED: '1',
};

async function run(command: string, folder: string, env: { readonly [name: string]: string }): Promise<void> {
  const { code, stdout, stderr } = await runCommand('sh', ['-c', command], { folder, env, timeoutMs: 540_000 });
  if (code !== 0) throw new Error(`${command} failed in ${folder}:\n${stdout}${stderr}`);
}

/** Installs the packages, and puts the built Limpet among them. */
export async function install(): Promise<void> {
  await installLocked(suiteFolder);
  // A copy, as npm would install it: bundlers treat a link as the app's own source. An app loads none of Limpet's dependencies.
  const limpet = join(modules, 'limpet');
  rmSync(limpet, { recursive: true, force: true });
  for (const path of ['package.json', 'packages/limpet/bundle'])
    cpSync(join(repository, path), join(limpet, path), { recursive: true });
}

/** Copies an app to `out/<name>`, builds it there, and returns that folder. `files`: further files of `apps/` that it imports. */
export async function build(
  app: string,
  files: readonly string[],
  command: string | undefined,
  name = app,
): Promise<string> {
  const folder = join(suiteFolder, 'out', name);
  rmSync(folder, { recursive: true, force: true });
  cpSync(join(suiteFolder, 'apps', app), folder, { recursive: true });
  for (const file of files) cpSync(join(suiteFolder, 'apps', file), join(folder, file));
  if (command !== undefined) await run(command, folder, frameworkEnv);
  return folder;
}

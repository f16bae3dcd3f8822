import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { registryEnv, runCommand } from '../../support/command.ts';

/** An empty folder, which is deleted after the tests of the file. */
export function folderForFile(): string {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-package-'));
  afterAll(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

async function runNpm(args: readonly string[], folder: string): Promise<void> {
  const { code, stderr } = await runCommand('npm', args, { folder, env: registryEnv, timeoutMs: 400_000 });
  expect([code, stderr]).toEqual([0, expect.not.stringContaining('npm error')]);
}

/** Makes the tarball in `folder`, and returns its path. */
export async function pack(folder: string): Promise<string> {
  await runNpm(['run', '--silent', 'pack', '--', '--out', folder], repositoryRoot);
  return join(folder, readdirSync(folder).find((name) => name.endsWith('.tgz')) ?? 'no tarball');
}

export const install = (folder: string, packages: readonly string[]): Promise<void> =>
  runNpm(['install', '--no-fund', '--no-audit', ...packages], folder);

export function writeFiles(folder: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
}

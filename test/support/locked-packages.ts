import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { registryEnv, runCommand } from './command.ts';

/** Installs the packages of a suite that has its own package.json, unless those of its lock file are there. */
export async function installLocked(folder: string): Promise<void> {
  const digest = createHash('sha256')
    .update(readFileSync(join(folder, 'package-lock.json')))
    .digest('hex');
  const stamp = join(folder, 'node_modules/.installed-lock');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === digest) return;
  const args = ['ci', '--ignore-scripts', '--prefer-offline'];
  const { code, stdout, stderr } = await runCommand('npm', args, { folder, env: registryEnv, timeoutMs: 540_000 });
  if (code !== 0) throw new Error(`npm ci failed in ${folder}:\n${stdout}${stderr}`);
  writeFileSync(stamp, digest);
}

import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { hangMs, statusEveryMs, waitUntil } from '../../support/wait-until.ts';

type Files = Readonly<Record<string, string>>;

const packages = fileURLToPath(new URL('../../../node_modules', import.meta.url));
export const logger = "({ transport: { target: 'pino/file' } });";
export const serve =
  "process.getBuiltinModule('node:http').createServer((_, res) => res.end(word)).listen(process.env.PORT);";

/** An app on one node whose page says `old`. */
export async function startSite(app: string, files: Files, env = {}) {
  const folder = temporaryFolder();
  const write = (changed: Files): void => {
    for (const [name, text] of Object.entries(changed)) writeFileSync(join(folder, name), text);
  };
  symlinkSync(packages, join(folder, 'node_modules'));
  write(files);
  const cluster = await startCluster({ app, folder, nodes: 1, env });
  const deploy = (changed: Files) => {
    write(changed);
    return runLimpet(['deploy', '--run-dir', cluster.runDir], { folder, timeoutMs: 2 * hangMs });
  };
  const page = async (): Promise<string> => (await fetch(cluster.url)).text();
  return {
    async expectRefusal(changed: Files, reason: RegExp): Promise<void> {
      expect(await deploy(changed)).toMatchObject({ code: 1, stderr: expect.stringMatching(reason) });
      expect(await page()).toBe('old');
    },
    /** Does not wait for the time in which the new version is watched. */
    async expectPass(changed: Files, reached: string): Promise<void> {
      deploy(changed).catch(() => {});
      await waitUntil(async () => (await page()) === 'new', { every: statusEveryMs });
      expect(cluster.output()).toContain(`has run in a trial until it ${reached}`);
    },
  };
}

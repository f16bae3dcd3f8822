import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { hangMs } from '../../support/wait-until.ts';

export const app = `const { KEY, PORT } = process.env;
  if (!KEY) throw new Error('KEY is missing');
  const cache = [];
  require('node:http').createServer((req, res) => {
    if (req.url === '/grow') cache.push(Buffer.alloc(300e6, 1));
    res.end(KEY);
  }).listen(PORT);`;

export async function startSite(nodes: number, flags: readonly string[] = []) {
  const folder = temporaryFolder();
  const write = (name: string, text: string): void => writeFileSync(join(folder, name), text);
  for (const release of ['one', 'two']) {
    mkdirSync(join(folder, release));
    write(`${release}/app.cjs`, app);
  }
  write('start.env', 'KEY=first');
  const cluster = await startCluster({
    app: 'one/app.cjs',
    folder,
    nodes,
    flags: ['--env-file', 'start.env', ...flags],
  });
  return {
    cluster,
    write,
    page: async (): Promise<string> => (await fetchOnce(cluster.url)).body,
    async failReload(): Promise<void> {
      const stdout = expect.stringMatching(/environment has changed; not applied.*limpet restart/);
      expect(await runLimpet(['reload', '--run-dir', cluster.runDir], { folder })).toMatchObject({ code: 1, stdout });
    },
    async failDeploy(...words: string[]): Promise<void> {
      const deploy = await runLimpet(['deploy', ...words, '--run-dir', cluster.runDir], {
        folder,
        timeoutMs: 2 * hangMs,
      });
      expect(deploy).toMatchObject({ code: 1, stderr: expect.stringContaining('KEY is missing') });
      await cluster.settled();
    },
  };
}

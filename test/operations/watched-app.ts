import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';

/** `/open` never ends, and `/loop` blocks its worker for ever. */
export const appOf = (word: string, create = 'createServer'): string => `
require('node:http').${create}((req, res) => {
  if (req.url === '/open') res.write('open');
  else if (req.url === '/loop') res.write('loop', () => { for (;;); });
  else res.end('${word}');
}).listen(4321);`;

export async function startWatching(
  text: string,
  waitReady = true,
): Promise<{ cluster: SpawnedCluster; save(text: string): void }> {
  const folder = temporaryFolder();
  const save = (next: string): void => writeFileSync(join(folder, 'app.cjs'), next);
  save(text);
  const cluster = await startCluster({
    folder,
    app: 'app.cjs',
    nodes: 2,
    flags: ['--preset', 'development'],
    waitReady,
  });
  return { cluster, save };
}

export const restarts = (cluster: SpawnedCluster): number =>
  cluster.events.filter(({ change }) => change === 'restarted').length;

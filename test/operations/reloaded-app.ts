import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fetchOnce } from '../support/client.ts';
import { startClusterForFile, temporaryFolder } from '../support/cluster.ts';

/** Starts an app with a module, a JSON file and a package, for all tests of a file. */
export async function startReloadedApp() {
  const folder = temporaryFolder();
  function save(name: string, text: string): void {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  save('routes.mjs', "export default 'a';");
  save('words.json', '"a"');
  save('node_modules/library/index.js', "module.exports = 'a';");
  save(
    'app.mjs',
    `import { createServer } from 'node:http';
    import { createRequire } from 'node:module';
    import library from 'library';
    import routes from './routes.mjs';
    const words = createRequire(import.meta.url)('./words.json');
    createServer((req, res) => {
      if (req.url === '/crash') throw new TypeError('no such order');
      res.end(routes + words + library);
    }).listen(process.env.PORT);`,
  );
  const cluster = await startClusterForFile({ folder, app: 'app.mjs', nodes: 2 });

  const served = async (): Promise<string> => (await fetchOnce(cluster.url)).body;
  const pids = async () => (await cluster.status()).nodes.map(({ pid }) => pid);

  return { folder, cluster, save, served, pids };
}

import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fetchOnce, type RequestOptions } from '../../support/client.ts';
import { type SpawnedClusterOptions, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { isRunning } from '../../support/processes.ts';

/** What server.cjs responds with: these, and the request's headers. */
interface Seen {
  readonly pid: number;
  readonly [name: string]: string | number;
}

/** A folder whose `npm start` runs server.cjs. */
export function project(): string {
  const folder = temporaryFolder();
  copyFileSync(new URL('server.cjs', import.meta.url), join(folder, 'server.cjs'));
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ scripts: { start: 'exec node server.cjs' } }));
  return folder;
}

export async function startAsIs(command: string, options: SpawnedClusterOptions = {}) {
  const { folder = project(), flags = [], env } = options;
  const WS = createRequire(import.meta.url).resolve('ws');
  const cluster = await startCluster({
    nodes: 'default',
    ...options,
    app: command,
    folder,
    flags: ['--as-is', ...flags],
    env: { WS, ...env },
  });
  const linesOf = (name: string): readonly string[] =>
    existsSync(join(folder, name)) ? readFileSync(join(folder, name), 'utf8').trimEnd().split('\n') : [];
  const ask = (path = '/', request: RequestOptions = {}) => fetchOnce(cluster.url + path, request);
  return {
    cluster,
    ask,
    see: async (path = '/', request: RequestOptions = {}) => (await ask(path, request)).json<Seen>(),
    notes: () => linesOf('notes'),
    /** The processes of all starts so far that still run. */
    living: () => linesOf('pids').map(Number).filter(isRunning),
    messagesOf: (kind: string) => cluster.events.filter(({ event }) => event === kind).map(({ msg }) => String(msg)),
  };
}

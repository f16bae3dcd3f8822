import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { ask, connectHttp2, http2Welcome } from '../../http/rig/http2-rig.ts';
import {
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** `/slow/x` writes the file `x.begun`, and runs until the file `x` exists. `/slow/page` then calls its own site. */
const app = `const { existsSync, writeFileSync } = require('node:fs');
  const { Server } = require(${JSON.stringify(createRequire(import.meta.url).resolve('socket.io'))});
  const server = require('node:http').createServer(async (req, res) => {
    if (req.url === '/events') return res.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: hello\\n\\n');
    if (req.url === '/') return res.end('home');
    const name = req.url.slice('/slow/'.length);
    writeFileSync(name + '.begun', '');
    while (!existsSync(name)) await new Promise((resolve) => setTimeout(resolve, 20));
    res.end(name === 'page' ? await (await fetch('http://localhost:' + process.env.PORT)).text() : name);
  });
  new Server(server, { pingInterval: 3_600_000 }).on('connection', (socket) => socket.on('echo', (text, reply) => reply(text)));
  server.listen(process.env.PORT);
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit());`;

const { cert = '', key = '' } = http2Welcome.tls[0] ?? {};
const tlsFlags = ['--tls-cert', cert, '--tls-key', key, '--http2'];

export function start(
  { flags = [], ...options }: SpawnedClusterOptions = {},
  stopTimeout = '1h',
): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), app);
  const all = [...tlsFlags, '--server-names', 'shop.example', '--stop-timeout', stopTimeout, ...flags];
  return startCluster({ ...(!options.upstreams && { app: 'app.cjs', nodes: 1 }), folder, flags: all, ...options });
}

export async function open({ url }: SpawnedCluster, path: string): Promise<IncomingMessage> {
  const [response] = await once(get(url + path, { agent: false, rejectUnauthorized: false }), 'response');
  return response;
}

/** On a connection of its own. */
export const visit = (cluster: SpawnedCluster, path = '/'): Promise<string> =>
  open(cluster, path)
    .then(text)
    .catch(({ code }) => code);

export async function visitOverHttp2({ url }: SpawnedCluster, path = '/'): Promise<string> {
  const session = connectHttp2(Number(new URL(url).port));
  return (await ask(session, { ':path': path }).finally(() => session.close())).body;
}

export async function beginSlow(cluster: SpawnedCluster, name: string, send = visit) {
  const result = send(cluster, `/slow/${name}`);
  await waitUntil(() => existsSync(join(cluster.folder, `${name}.begun`)), { what: `the request ${name}` });
  return { result, finish: () => writeFileSync(join(cluster.folder, name), '') };
}

export const stop = ({ runDir }: SpawnedCluster) => runLimpet(['stop', '--run-dir', runDir]);
export const untilWaiting = ({ events }: SpawnedCluster) =>
  waitUntil(() => events.find(({ event }) => event === 'stop-waits'), { what: 'the notice of the stop' });
export const troubleOf = ({ events }: SpawnedCluster) =>
  events.filter(({ event }) => event === 'died' || event === 'warning');

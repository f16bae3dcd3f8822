// A crowd asks for a large file at once, and stops reading. Meanwhile a new visitor asks for a small page five times a second. This measures
// the visitors' longest wait, and the proxy's memory before, with and after the crowd.
// CASES, PROTOCOL and SOURCE choose among the names below. READERS is the size of the crowd, and REST the seconds of rest before and after
// it. LOOPBACK=1 leaves the crowd loopback's large packets. BEFORE=<built clones, with commas> adds those versions, and SIDES selects by name.
// With BRIEF=1, the crowd leaves once all of its downloads have begun, and not when the proxy has filled their buffers.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { nginxArguments, nginxFile, startServer } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { cpuOf, percentile, printTable, residentMb, startCluster } from '../cluster.mjs';
import { copyOtherBuilds, isSelected, pick } from '../selection.mjs';
import { asSiteServer, cert, key, startNginx, tlsFlags } from '../stacks/proxies.mjs';
import { ownClone, startLimpet } from '../stacks/setups.mjs';
import { request } from './downloads-client.mjs';

const readers = Number(process.env.READERS ?? 5_000);
const restMs = 1_000 * Number(process.env.REST ?? 120);
const rounds = Number(process.env.ROUNDS ?? 1);
const [protocol] = pick({ http: 0, https: 0, http2: 0 }, 'PROTOCOL');
/** Who sends the file: the proxy itself, or an app behind it. */
const [source] = pick({ static: 0, app: 0 }, 'SOURCE');
const codings = { plain: 'identity', gzip: 'gzip' };
const isTls = protocol !== 'http';
const visitEveryMs = 200;

/** Returns the app's file. */
function writeSite(root) {
  const text = readFileSync(join(ownClone, 'node_modules/axe-core/axe.js'));
  mkdirSync(root);
  writeFileSync(join(root, 'large.txt'), Buffer.alloc(50_000_000, text));
  writeFileSync(join(root, 'page.txt'), text.subarray(0, 5_000));
  const app = `import { createReadStream, statSync } from 'node:fs';
    import { createServer } from 'node:http';
    import { pipeline } from 'node:stream';
    const server = createServer(({ url }, response) => {
      const file = ${JSON.stringify(root)} + (url === '/large.txt' ? url : '/page.txt');
      response.writeHead(200, { 'content-type': 'text/plain', 'content-length': statSync(file).size });
      pipeline(createReadStream(file), response, () => {});
    }).listen(process.env.SOCKET ?? process.env.PORT, 65_535, () => process.send?.(server.address()));`;
  writeFileSync(`${root}.mjs`, app);
  return `${root}.mjs`;
}

/** One process, like the one balancer, and with as long a backlog. */
const forCrowd = (file) =>
  file
    .replace('worker_processes auto', 'worker_processes 1')
    .replace('worker_connections 8192', 'worker_connections 16384')
    .replace('access_log access.log', 'access_log off')
    .replace('gzip_types', 'gzip_types text/plain')
    .replace(/(listen [^;]+);/, '$1 backlog=65535;');

async function startPeer(root, file) {
  if (source === 'app') {
    const { port, pids, stop } = await startNginx(isTls, { file, nodes: 1 }, { isSite: true, edit: forCrowd });
    return { url: `http://127.0.0.1:${port}`, front: pids, stop };
  }
  const { port, pid, stop } = await startServer('nginx', (port, folder) => {
    const site = asSiteServer(nginxFile({ port, upstreams: '', target: '', tls: isTls ? { cert, key } : null }));
    const files = `ssl_protocols TLSv1.3; root ${root};`;
    writeFileSync(join(folder, 'configuration'), forCrowd(site).replace(/location \/ \{[^}]*\}/, files));
    return nginxArguments('configuration');
  });
  const url = `http://127.0.0.1:${port}`;
  // nginx listens before it has started the process that serves.
  await visit({ url }, codings.plain);
  return { url, front: [pid, ...childrenOf(pid)], stop };
}

async function startOwn(root, file, build) {
  const flags = ['--balancers', '1', '--compress', ...(isTls ? [...tlsFlags, '--http2'] : [])];
  if (source === 'app') return await startLimpet({}, { file, build, nodes: 1, flags });
  const bin = join(build ?? ownClone, 'packages/limpet/bin/limpet.js');
  const cluster = await startCluster({}, [...flags, '--static', root], null, null, bin);
  return { ...cluster, front: (await cluster.status()).balancers.map(({ pid }) => pid) };
}

const sumOf = ({ front }, measure) => front.reduce((sum, pid) => sum + measure(pid), 0);

/** The wait for a page on a new connection. It is infinite if the request fails. */
async function visit({ url }, coding) {
  const beganMs = performance.now();
  const { isServed, close } = await request(connect(new URL(url).port, '127.0.0.1'), protocol, '/page.txt', coding);
  close();
  return isServed ? performance.now() - beganMs : Number.POSITIVE_INFINITY;
}

/** Resolves after a second in which the proxy has hardly worked. */
async function untilIdle(side) {
  for (let beforeUs = 0; sumOf(side, cpuOf) - beforeUs > 50_000; await sleep(1_000)) beforeUs = sumOf(side, cpuOf);
}

async function meetCrowd(side, coding) {
  const plan = { url: side.url, protocol, coding, readers, isLoopback: process.env.LOOPBACK === '1' };
  const beforeUs = sumOf(side, cpuOf);
  const execArgv = ['--disable-warning=ExperimentalWarning'];
  const crowd = fork(new URL('stalled-readers.mjs', import.meta.url), [JSON.stringify(plan)], { execArgv });
  const visits = [];
  const visiting = setInterval(() => visits.push(visit(side, coding)), visitEveryMs);
  try {
    const [failed] = await once(crowd, 'message');
    if (!process.env.BRIEF) await untilIdle(side);
    clearInterval(visiting);
    const waitMs = percentile(await Promise.all(visits), 1);
    return { waitMs, failed, cpuS: (sumOf(side, cpuOf) - beforeUs) / 1e6, mb: sumOf(side, residentMb) };
  } finally {
    clearInterval(visiting);
    crowd.kill();
    await untilIdle(side);
  }
}

const columns = (...cells) => cells.map((cell) => String(cell).padStart(16)).join('');

async function compare(sides) {
  for (const side of sides) for (let count = 0; count < 20; count += 1) await visit(side, codings.gzip);
  await sleep(restMs);
  const restMb = sides.map((side) => sumOf(side, residentMb));
  for (const name of pick(codings, 'CASES')) {
    const rows = [['', columns('longest wait', 'proxy, CPU', 'proxy, RSS', 'failed readers')]];
    for (const side of Array.from({ length: rounds }, () => sides).flat()) {
      const { waitMs, failed, cpuS, mb } = await meetCrowd(side, codings[name]);
      const wait = `${(waitMs / 1_000).toFixed(2)} s`;
      rows.push([side.name, columns(wait, `${cpuS.toFixed(1)} s`, `${mb.toFixed(0)} MB`, failed)]);
    }
    printTable(`${readers} stalled downloads: ${source}, ${protocol}, ${name}`, rows);
  }
  await sleep(restMs);
  const describe = (side, at) => columns(...[restMb[at], sumOf(side, residentMb)].map((mb) => `${mb.toFixed(0)} MB`));
  printTable(`the proxy's RSS after a rest of ${restMs / 1_000} s`, [
    ['', columns('before', 'after')],
    ...sides.map((side, at) => [side.name, describe(side, at)]),
  ]);
}

export async function benchDownloads() {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'limpet-downloads-'));
  const root = join(folder.path, 'public');
  const file = writeSite(root);
  const builds = [['Limpet', null], ...copyOtherBuilds(file)];
  const starts = [
    ...builds.map(([name, build]) => [name, () => startOwn(root, file, build)]),
    ['nginx', () => startPeer(root, file)],
  ];
  await using started = new AsyncDisposableStack();
  const sides = [];
  for (const [name, start] of starts)
    if (isSelected(name)) sides.push(started.adopt({ name, ...(await start()) }, ({ stop }) => stop()));
  await compare(sides);
}

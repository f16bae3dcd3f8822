// What large bodies cost the proxy, as a multiple of nginx's processor time. The sides take turns, and each round begins with another one.
// BEFORE=<a built clone> adds that version of Limpet. WAYS and CASES choose among the names below, and ROUNDS changes the number of rounds.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { get as getPlain } from 'node:http';
import { connect as connectHttp2 } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { WebSocket } from 'ws';
import { startServer } from '../../../packages/drill/dist/compare/server.js';
import { cpuOf, percentile, printTable, residentMb, startCluster } from '../cluster.mjs';
import { startFront } from './front.mjs';
import { startNginx, tlsFlags } from './proxies.mjs';
import { copyBuild, ownClone } from './setups.mjs';

const appFile = fileURLToPath(new URL('relay-app.mjs', import.meta.url));
const rounds = Number(process.env.ROUNDS ?? 5);
const [clients, stalledClients] = [4, 300];
const [photoBytes, fileBytes] = [400 * 2 ** 10, 50 * 2 ** 20];
const mebibyte = Buffer.alloc(2 ** 20, 'a');

const site = [...tlsFlags, '--http2', '--compress'];
const ways = {
  plain: [],
  https: site,
  front: [...site, '--behind-front'],
  careful: ['--lane', 'careful', '--compress'],
  pool: ['--compress'],
  'as-is': ['--as-is'],
  'as-is-https': ['--as-is', ...site],
};

const atOnce = (count, run) => Promise.all(Array.from({ length: count }, run));

/** Each client makes `count` requests, on one connection unless `more` says otherwise. Throws unless each has moved `bytes`. */
const curl = (path, count, bytes, more = () => []) =>
  async function run({ url }, folder) {
    const report = ['--write-out', '%{http_code} %{size_download} %{size_upload}\n'];
    const target = ['--output', '/dev/null', `${url}${path}?[1-${count}]`];
    const words = [
      '--silent',
      '--insecure',
      '--header',
      'Accept-Encoding: gzip, br',
      ...report,
      ...more(folder),
      ...target,
    ];
    for (const { stdout } of await atOnce(clients, () => promisify(execFile)('curl', words))) {
      const lines = stdout.split('\n').map((line) => line.split(' ').map(Number));
      const whole = lines.filter(([status, ...sizes]) => status === 200 && Math.max(...sizes) >= bytes);
      if (whole.length !== count) throw new Error(`${path} has failed: ${stdout}`);
    }
  };

async function echoMessages({ url }) {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/socket`, {
    rejectUnauthorized: false,
    generateMask: (mask) => mask.fill(0),
  });
  await once(socket, 'open');
  for (let count = 0; count < 25; count += 1) {
    socket.send(mebibyte);
    await once(socket, 'message');
  }
  socket.terminate();
}

const cases = {
  pages: curl('/', 500, 1),
  file: curl('/large.zip', 1, fileBytes),
  photos: curl('/photo.jpg', 125, photoBytes),
  // Over HTTP/2 these share a connection.
  gallery: curl('/photo.jpg', 125, photoBytes, () => ['--parallel', '--parallel-max', '6']),
  upload: curl('/file', 1, fileBytes, (folder) => ['--upload-file', join(folder, 'large.zip')]),
  messages: (side) => atOnce(clients, () => echoMessages(side)),
};

/** Resolves with the connection, once the response has begun. Nothing of its body is read. */
async function stall({ url }) {
  const path = '/large.zip';
  if (url.startsWith('http:')) return (await once(getPlain(url + path, { agent: false }), 'response'))[0];
  const session = connectHttp2(url, { rejectUnauthorized: false });
  await once(session.request({ ':path': path }), 'response');
  return session;
}

const sumOf = (pids, measure) => pids.reduce((sum, pid) => sum + measure(pid), 0);

async function memoryWhileStalled(side) {
  const connections = await atOnce(stalledClients, () => stall(side));
  await sleep(2_000);
  const mb = sumOf(side.pids, residentMb);
  for (const connection of connections) connection.destroy();
  return mb;
}

/** `pids`: the balancer, and the relay of `--as-is` or the front. */
async function startLimpet(way, clone) {
  const build = copyBuild(clone, appFile);
  const [app, bin] = [join(build, 'app.mjs'), join(build, 'packages/limpet/bin/limpet.js')];
  const isAsIs = ways[way].includes('--as-is');
  const upstream = way === 'pool' ? await startServer('env', (port) => [`PORT=${port}`, process.execPath, app]) : null;
  const flags = [
    ...ways[way],
    ...(upstream ? ['--upstream', `n1=http://127.0.0.1:${upstream.port}`] : ['--nodes', '1']),
  ];
  const what = upstream ? null : isAsIs ? `"${process.execPath}" "${app}"` : app;
  const { url, status, stop } = await startCluster(
    { FILES: process.env.FILES, LIMPET_ADOPT_SESSIONS: 'off' },
    flags,
    null,
    what,
    bin,
  );
  const { balancers, nodes } = await status();
  const front = way === 'front' ? await startFront(url, 'one.example') : null;
  const pids = [...balancers, ...(isAsIs ? nodes : []), ...(front ? [front] : [])].map(({ pid }) => pid);
  return { url: front?.url ?? url, pids, stop: () => Promise.all([stop(), upstream?.stop(), front?.stop()]) };
}

async function startPeer(way) {
  const isSite = ways[way].includes('--http2');
  const nginx = await startNginx(isSite, { file: appFile, env: {}, nodes: 1 }, { isSite });
  if (nginx === null) throw new Error('this benchmark needs nginx');
  return { ...nginx, url: `${isSite ? 'https' : 'http'}://127.0.0.1:${nginx.port}` };
}

const range = (values, digits) =>
  `${percentile(values, 0.5).toFixed(digits)} (${Math.min(...values).toFixed(digits)}–${Math.max(...values).toFixed(digits)})`;

/** The milliseconds of each side in each round. The first rounds warm the code up. */
async function measure(sides, run) {
  const results = new Map(sides.map((side) => [side, []]));
  for (let round = -2; round < rounds; round += 1) {
    const first = Math.abs(round) % sides.length;
    for (const side of [...sides.slice(first), ...sides.slice(0, first)]) {
      const beforeUs = sumOf(side.pids, cpuOf);
      await run(side);
      if (round >= 0) results.get(side).push((sumOf(side.pids, cpuOf) - beforeUs) / 1_000);
    }
  }
  return results;
}

const chosen = (variable, table) => process.env[variable]?.split(',') ?? Object.keys(table);

async function compare(way, folder) {
  const sides = [];
  try {
    sides.push({ name: 'nginx', ...(await startPeer(way)) });
    if (way === 'front') sides.push({ name: 'Limpet alone', ...(await startLimpet('https', ownClone)) });
    for (const clone of [ownClone, ...(way === 'front' ? [] : (process.env.BEFORE?.split(',') ?? []))])
      sides.push({ name: clone === ownClone ? 'Limpet' : clone, ...(await startLimpet(way, clone)) });
    const names = chosen('CASES', { ...cases, stalled: null });
    for (const name of names.filter((one) => one !== 'stalled')) {
      const results = await measure(sides, (side) => cases[name](side, folder));
      const rows = [...results].map(([side, all]) => {
        const ratios = all.map((ms, round) => ms / results.get(sides[0])[round]);
        const memory = `${sumOf(side.pids, residentMb).toFixed(0)} MB afterwards`;
        return [side.name, `${range(ratios, 2)} times, ${range(all, 0)} ms, ${memory}`];
      });
      printTable(`${way}, ${name}: the proxy's CPU time as a multiple of nginx's, and its RSS`, rows);
    }
    if (!names.includes('stalled')) return;
    const rows = [];
    for (const side of sides.slice(1)) rows.push([side.name, `${(await memoryWhileStalled(side)).toFixed(0)} MB`]);
    printTable(`${way}: the RSS with ${stalledClients} stalled downloads`, rows);
  } finally {
    await Promise.all(sides.map(({ stop }) => stop()));
  }
}

export async function benchBodies() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-bodies-'));
  try {
    // Every process of the app inherits it.
    process.env.FILES = folder;
    writeFileSync(join(folder, 'large.zip'), randomBytes(fileBytes));
    writeFileSync(join(folder, 'photo.jpg'), randomBytes(photoBytes));
    for (const way of chosen('WAYS', ways)) await compare(way, folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

// What a file costs its server over HTTP/2 with TLS and compression. The sides take turns, and the figures count all their processes.
// BEFORE=<a built clone> adds that version. CASES, SIDES, FILES and PROTOCOL choose among the names below. ROUNDS changes the number of
// rounds, and REST the seconds before the first one.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, get } from 'node:http';
import { connect } from 'node:http2';
import { Agent as TlsAgent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { brotliDecompressSync, gunzipSync, gzipSync } from 'node:zlib';
import { nginxArguments, nginxFile, startServer } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { cpuOf, percentile, printTable, startCluster } from '../cluster.mjs';
import { isSelected, pick } from '../selection.mjs';
import { asSiteServer, cert, key, tlsFlags } from '../stacks/proxies.mjs';
import { ownClone } from '../stacks/setups.mjs';

const rounds = Number(process.env.ROUNDS ?? 7);
/** They warm the code up, and pay for the best compression. */
const firstRounds = 4;
const clients = 4;
/** V8 gives the memory of a start back only after this time. */
const restMs = 1_000 * Number(process.env.REST ?? 60);
const [protocol] = pick({ http2: 0, https: 0, http: 0 }, 'PROTOCOL');
const isTls = protocol !== 'http';
const accepted = { 'accept-encoding': 'gzip, deflate, br, zstd' };

function makeFiles() {
  const script = Buffer.concat(
    ['axe.min.js', 'axe.js'].map((name) => readFileSync(join(ownClone, 'node_modules/axe-core', name))),
  );
  return [
    { name: 'large.js', bytes: script.subarray(0, 650_000), requests: 40 },
    { name: 'small.js', bytes: script.subarray(0, 30_000), requests: 400 },
    { name: 'photo.jpg', bytes: randomBytes(400_000), requests: 200 },
    { name: 'thumbnail.jpg', bytes: randomBytes(40_000), requests: 400 },
  ];
}

async function startNginx(root, more) {
  const nginx = await startServer('nginx', (port, folder) => {
    const files = `ssl_protocols TLSv1.3; types { text/javascript js; image/jpeg jpg; } root ${root}; ${more}`;
    const plain = nginxFile({ port, upstreams: '', target: '', tls: isTls ? { cert, key } : null });
    // Limpet writes no access log by default.
    const whole = asSiteServer(plain).replace('access_log access.log;', 'access_log off;');
    writeFileSync(join(folder, 'configuration'), whole.replace(/location \/ \{[^}]*\}/, files));
    return nginxArguments('configuration');
  });
  return { ...nginx, url: `${isTls ? 'https' : 'http'}://127.0.0.1:${nginx.port}` };
}

const startLimpet = (clone, app, flags) =>
  startCluster(
    {},
    [...(isTls ? [...tlsFlags, '--http2'] : []), '--compress', ...flags],
    null,
    app,
    join(clone, 'bin/limpet.js'),
  );

function listSides(folder) {
  const root = join(folder, 'public');
  const app = join(folder, 'app.cjs');
  const express = JSON.stringify(join(ownClone, 'node_modules/express'));
  writeFileSync(
    app,
    `require(${express})().use(require(${express}).static(${JSON.stringify(root)})).listen(process.env.PORT);`,
  );
  const others = (process.env.BEFORE?.split(',') ?? []).map((clone) => [
    `Limpet in ${clone}`,
    () => startLimpet(clone, null, ['--static', root]),
  ]);
  return [
    ['nginx gzip', () => startNginx(root, '')],
    ['nginx gzip_static', () => startNginx(root, 'gzip_static on;')],
    ['Limpet --static', () => startLimpet(ownClone, null, ['--static', root])],
    ...others,
    ['Limpet express.static', () => startLimpet(ownClone, app, ['--nodes', '1'])],
  ].filter(([name], at) => at === 0 || isSelected(name));
}

const sumOf = ({ pid, pids = [pid, ...childrenOf(pid)] }, measure) => pids.reduce((sum, one) => sum + measure(one), 0);

const privateMb = (pid) =>
  Number(/^Private_Dirty:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'latin1'))[1]) / 1024;

/** With the windows of Chromium. */
async function openSession(url) {
  if (protocol !== 'http2') {
    const agent = new (isTls ? TlsAgent : Agent)({ keepAlive: true, rejectUnauthorized: false });
    const session = { url, agent, close: () => agent.destroy() };
    await download(session, 'small.js');
    return session;
  }
  const session = connect(url, { rejectUnauthorized: false, settings: { initialWindowSize: 6 * 2 ** 20 } });
  await once(session, 'remoteSettings');
  session.setLocalWindowSize(15 * 2 ** 20);
  return session;
}

async function getStream(session, name) {
  const stream = session.request({ ':path': `/${name}`, ...accepted });
  const [[head], pieces] = await Promise.all([once(stream, 'response'), stream.toArray()]);
  return [head, pieces];
}

async function getResponse({ url, agent }, name) {
  const [response] = await once(get(new URL(name, url), { agent, headers: accepted }), 'response');
  return [{ ':status': response.statusCode, ...response.headers }, await response.toArray()];
}

async function download(session, name) {
  const [head, pieces] = await (protocol === 'http2' ? getStream : getResponse)(session, name);
  if (head[':status'] !== 200) throw new Error(`${name} has got the status ${head[':status']}`);
  return { coding: head['content-encoding'], pieces };
}

const decoders = { br: brotliDecompressSync, gzip: gunzipSync };

/** The CPU time for one response on an open connection, and the size of its body. */
async function measure(side, { name, bytes, requests }) {
  const sessions = await Promise.all(Array.from({ length: clients }, () => openSession(side.url)));
  const beforeUs = sumOf(side, cpuOf);
  let [begun, last] = [0, null];
  await Promise.all(
    sessions.map(async (session) => {
      while (begun++ < requests) last = await download(session, name);
    }),
  );
  const us = (sumOf(side, cpuOf) - beforeUs) / requests;
  for (const session of sessions) session.close();
  const body = Buffer.concat(last.pieces);
  if (!(decoders[last.coding]?.(body) ?? body).equals(bytes)) throw new Error(`${side.name} has changed ${name}`);
  return { us, kb: body.length / 1_000 };
}

async function compare(sides, file) {
  const results = new Map(sides.map((side) => [side, []]));
  for (let round = -firstRounds; round < rounds; round += 1) {
    for (const side of round % 2 === 0 ? sides : sides.toReversed()) {
      const result = await measure(side, file);
      if (round >= 0) results.get(side).push(result);
    }
    // The best compression runs in a thread.
    if (round === -1) await sleep(4_000);
  }
  const rows = [...results].map(([{ name }, all]) => {
    const ratios = all.map(({ us }, round) => us / results.get(sides[0])[round].us);
    const [median, least, most] = [percentile(ratios, 0.5), Math.min(...ratios), Math.max(...ratios)];
    const us = percentile(
      all.map((one) => one.us),
      0.5,
    );
    const times = `${median.toFixed(2)} (${least.toFixed(2)}–${most.toFixed(2)}) times`;
    return [name, `${times}, ${us.toFixed(0)} µs, ${all.at(-1).kb.toFixed(0)} KB sent`];
  });
  printTable(
    `${file.name}, ${file.bytes.length / 1_000} KB: the CPU time for a response, as a multiple of the first side's`,
    rows,
  );
}

/** Starts the sides, and stops them after `act`. */
async function withSides(starts, act) {
  const sides = [];
  try {
    for (const [name, start] of starts) sides.push({ name, ...(await start()) });
    await act(sides);
  } finally {
    await Promise.all(sides.map(({ stop }) => stop()));
  }
}

const printMemory = (sides, when) =>
  printTable(
    `private memory ${when}`,
    sides.map((side) => [side.name, `${sumOf(side, privateMb).toFixed(0)} MB`]),
  );

const compareFiles = (folder, files) =>
  withSides(listSides(folder), async (sides) => {
    await sleep(restMs);
    printMemory(sides, 'at rest');
    const byName = Object.fromEntries(files.map((file) => [file.name, file]));
    for (const name of pick(byName, 'FILES')) await compare(sides, byName[name]);
    printMemory(sides, 'afterwards');
  });

/** What the lookup of a file adds to the balancer's time for a page of the app. Some paths could be another spelling of an upload. */
function comparePage(folder, [script]) {
  const [app, bytes] = [join(folder, 'page.cjs'), script.bytes.subarray(0, 10_000)];
  const respond = "(_, res) => res.setHeader('content-type', 'text/html').end(page)";
  writeFileSync(
    app,
    `const page = Buffer.from('${bytes.toString('hex')}', 'hex');\nrequire('node:http').createServer(${respond}).listen(process.env.PORT);`,
  );
  const start =
    (clone, ...flags) =>
    async () => {
      const cluster = await startLimpet(clone, app, ['--nodes', '1', ...flags]);
      return { ...cluster, pids: (await cluster.status()).balancers.map(({ pid }) => pid) };
    };
  const files = ['--static', join(folder, 'public')];
  const starts = [
    ['Limpet', start(ownClone)],
    ['Limpet beside --static', start(ownClone, ...files)],
    ...(process.env.BEFORE?.split(',') ?? []).map((clone) => [
      `Limpet in ${clone} beside --static`,
      start(clone, ...files),
    ]),
  ];
  return withSides(starts, async (sides) => {
    for (const name of ['shop/page', 'shop/Page', 'shop/page/']) await compare(sides, { name, bytes, requests: 500 });
  });
}

const cases = { files: compareFiles, page: comparePage };

export async function benchStaticFiles() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-static-'));
  const files = makeFiles();
  try {
    mkdirSync(join(folder, 'public'));
    for (const { name, bytes } of files) {
      writeFileSync(join(folder, 'public', name), bytes);
      if (name.endsWith('.js')) writeFileSync(join(folder, 'public', `${name}.gz`), gzipSync(bytes, { level: 9 }));
    }
    for (const name of pick(cases, 'CASES')) await cases[name](folder, files);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

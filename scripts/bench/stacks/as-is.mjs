// What the relay of `--as-is` costs: one process of one app behind nginx, behind the relay, and loaded by Limpet. The sides take turns.
// BEFORE=<a built clone> adds the relay of that version of Limpet.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { nginxArguments, nginxFile, startServer } from '../../../packages/drill/dist/compare/server.js';
import { childrenOf } from '../../../packages/drill/dist/compare/usage.js';
import { cpuOf, percentile, printTable, residentMb, startCluster } from '../cluster.mjs';
import { ownClone } from './setups.mjs';

const fileAt = (path) => fileURLToPath(new URL(path, import.meta.url));
const pageEnv = { APP: 'page', PAGE_KB: '10', SESSIONS: 'memory' };
const rounds = Number(process.env.ROUNDS ?? 5);
const [clients, requests, fileMib] = [16, 2_000, 256];
const mebibyte = Buffer.alloc(2 ** 20, 'a');

const familyOf = (pid) => [pid, ...childrenOf(pid).flatMap(familyOf)];

/** nginx keeps its connections to the app, and streams bodies as Limpet does. */
async function startNginx(app) {
  const server = await startServer('env', (port) => [
    ...Object.entries({ ...pageEnv, PORT: port }).map((pair) => pair.join('=')),
    process.execPath,
    app,
  ]);
  const nginx = await startServer('nginx', (port, folder) => {
    const upstreams = `upstream nodes { server 127.0.0.1:${server.port}; keepalive 64; keepalive_requests 1000000000; }`;
    const streams = 'client_max_body_size 0; proxy_request_buffering off; proxy_max_temp_file_size 0;';
    const file = nginxFile({ port, upstreams, target: 'nodes', tls: null });
    writeFileSync(join(folder, 'nginx.conf'), file.replace('location / {', `location / { ${streams}`));
    return nginxArguments('nginx.conf');
  });
  const stop = () => Promise.all([nginx.stop(), server.stop()]);
  return { url: `http://127.0.0.1:${nginx.port}`, roots: [nginx.pid, server.pid], stop };
}

async function startLimpet(what, flags, clone = ownClone) {
  const { url, pid, status, stop } = await startCluster(
    { ...pageEnv, LIMPET_ADOPT_SESSIONS: 'off' },
    ['--nodes', '1', ...flags],
    null,
    what,
    join(clone, 'packages/limpet/bin/limpet.js'),
  );
  return { url, roots: [pid], workerPid: (await status()).nodes[0].pid, stop };
}

/** Resolves with the length of the response's body. */
async function send({ url, agent, cookies }, path, options = {}, body = undefined) {
  const headers = { cookie: [...cookies.values()].join('; '), ...options.headers };
  const sent = request(url + path, { agent, ...options, headers });
  if (body instanceof Readable) body.pipe(sent);
  else sent.end(body);
  const [response] = await once(sent, 'response');
  if (response.statusCode !== 200) throw new Error(`${path} got ${response.statusCode}`);
  for (const line of response.headers['set-cookie'] ?? []) cookies.set(line.split('=')[0], line.split(';')[0]);
  let bytes = 0;
  await once(
    response.on('data', ({ length }) => (bytes += length)),
    'end',
  );
  return bytes;
}

const click = (options, body) => (side) =>
  Promise.all(
    Array.from({ length: clients }, async () => {
      for (let count = 0; count < requests / clients; count += 1) await send(side, '/', options, body);
    }),
  );

const form = { method: 'POST', headers: { 'content-type': 'application/x-www-form-urlencoded' } };
const upload = { method: 'PUT', headers: { 'content-length': fileMib * mebibyte.length } };
const casesByApp = [
  [
    fileAt('../session-app.mjs'),
    { 'a page of 10 KB, from SQLite and a session': click({}), 'a POST to that page': click(form, 'article=7') },
  ],
  [
    fileAt('relay-app.mjs'),
    {
      'a page of 10 KB that takes hardly any work': click({}),
      [`a download of ${fileMib} MiB`]: (side) => send(side, `/file/${fileMib}`),
      [`an upload of ${fileMib} MiB`]: (side) =>
        send(side, '/file', upload, Readable.from(Array(fileMib).fill(mebibyte))),
    },
  ],
];

async function measure(side, run) {
  const pids = side.roots.flatMap(familyOf);
  const cpuUs = () => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  let peakMb = 0;
  const watch = setInterval(() => (peakMb = Math.max(peakMb, side.workerPid ? residentMb(side.workerPid) : 0)), 50);
  const [beforeUs, beganMs] = [cpuUs(), performance.now()];
  await run(side);
  clearInterval(watch);
  return { cpuMs: (cpuUs() - beforeUs) / 1_000, ms: performance.now() - beganMs, peakMb };
}

const range = (values, digits) =>
  `${percentile(values, 0.5).toFixed(digits)} (${Math.min(...values).toFixed(digits)}–${Math.max(...values).toFixed(digits)})`;

export async function benchAsIs() {
  for (const [app, cases] of casesByApp) await compare(app, cases);
}

async function compare(app, cases) {
  const command = `"${process.execPath}" "${app}"`;
  const sides = {
    nginx: await startNginx(app),
    '--as-is': await startLimpet(command, ['--as-is']),
    loaded: await startLimpet(app, []),
  };
  try {
    for (const clone of process.env.BEFORE?.split(',') ?? [])
      sides[clone] = await startLimpet(command, ['--as-is'], clone);
    for (const side of Object.values(sides))
      Object.assign(side, { agent: new Agent({ keepAlive: true }), cookies: new Map() });
    // The app's session begins.
    for (const side of Object.values(sides)) await send(side, '/', form, '');
    for (const [title, run] of Object.entries(cases)) {
      const results = Object.fromEntries(Object.keys(sides).map((name) => [name, []]));
      // The first rounds warm the code up.
      for (let round = title.includes('MiB') ? -1 : -6; round < rounds; round += 1)
        for (const [name, side] of Object.entries(sides)) {
          const result = await measure(side, run);
          if (round >= 0) results[name].push(result);
        }
      const rows = Object.entries(results).map(([name, all]) => {
        const column = (key) => all.map((one) => one[key]);
        const ratios = all.map(({ cpuMs }, at) => cpuMs / results.nginx[at].cpuMs);
        const memory = name === 'nginx' ? '' : `, the worker's peak ${range(column('peakMb'), 0)} MB`;
        return [
          name,
          `${range(ratios, 2)} times, ${range(column('cpuMs'), 0)} ms of CPU in ${range(column('ms'), 0)} ms${memory}`,
        ];
      });
      printTable(`${title}: the CPU time of all processes, as a multiple of nginx's side`, rows);
    }
  } finally {
    for (const side of Object.values(sides)) side.agent?.destroy();
    await Promise.all(Object.values(sides).map(({ stop }) => stop()));
  }
}

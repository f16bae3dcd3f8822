// The ten largest costs of a proxied request, also on a new connection and over TLS, and of a session write, from V8's
// profiler: each sample counts for the file of Limpet's that it was taken in or on behalf of.
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { Agent } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { cpuOf, exchange, printTable, startCluster } from './cluster.mjs';

const app = fileURLToPath(new URL('session-app.mjs', import.meta.url));
const pem = (kind) => fileURLToPath(new URL(`../../test/fixtures/tls/one.${kind}.pem`, import.meta.url));
const users = 64;
const requests = Number(process.env.REQUESTS ?? 20_000);
const shown = 10;

const writes = /^(writev|write(Buffer|Utf8String|Latin1String|AsciiString))$/;

/** The modules joined in a file of the bundle, each with the line it begins at. */
const modulesIn = new Map();

/** `core/placement/rank` for a frame in that module, null for one outside of Limpet. */
function moduleOf({ url, lineNumber }) {
  if (!url.includes('/packages/limpet/bundle/')) return null;
  if (!modulesIn.has(url)) {
    const lines = readFileSync(fileURLToPath(url), 'utf8').split('\n');
    const found = lines.map((line, at) => [at, /^\/\/ packages\/([a-z]+)\/dist\/(.+)\.js$/.exec(line)]);
    const starts = found.filter(([, match]) => match !== null);
    modulesIn.set(
      url,
      starts.map(([at, [, name, path]]) => [at, `${name}/${path}`]),
    );
  }
  return modulesIn.get(url).findLast(([at]) => at <= lineNumber)?.[1] ?? null;
}

/** What a stack of frames, the innermost first, counts for. */
function costOf(stack) {
  const [{ functionName: leaf }] = stack;
  if (leaf === '(garbage collector)') return 'collecting garbage';
  if (leaf === '(program)') return 'outside JavaScript: accepting, reading, decrypting';
  if (leaf === 'close' && stack[0].url === '') return 'closing sockets';
  if (writes.test(leaf)) return 'writing to sockets';
  for (const frame of stack) {
    const own = moduleOf(frame);
    if (own !== null) return own;
    const { url } = frame;
    if (url.includes('/node_modules/') || url.includes('/bench/')) return 'libraries, and the app';
  }
  return "Node's own http and streams";
}

function sharesOf({ nodes, samples, timeDeltas }) {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const parents = new Map(nodes.flatMap(({ id, children = [] }) => children.map((child) => [child, id])));
  const spent = new Map();
  let all = 0;
  for (const [at, id] of samples.entries()) {
    const stack = [];
    for (let one = id; one !== undefined; one = parents.get(one)) stack.push(byId.get(one).callFrame);
    if (stack[0].functionName === '(idle)') continue;
    all += timeDeltas[at];
    const cost = costOf(stack);
    spent.set(cost, (spent.get(cost) ?? 0) + timeDeltas[at]);
  }
  return [...spent].map(([cost, us]) => [cost, us / all]).sort(([, a], [, b]) => b - a);
}

async function readProfile(folder, pid) {
  const file = join(folder, `${pid}.json`);
  for (let tries = 0; tries < 200; tries += 1) {
    if (existsSync(file)) {
      // The file exists before it is complete.
      await sleep(200);
      return JSON.parse(readFileSync(file, 'utf8'));
    }
    await sleep(50);
  }
  throw new Error('no profile was written');
}

async function profile(role, title, { keepAlive = true, tls = false } = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-profiles-'));
  const loader = new URL('profiler.mjs', import.meta.url).href;
  const env = { SESSIONS: 'limpet', APP: 'plain', PROFILES: folder, NODE_OPTIONS: `--import ${loader}` };
  const tlsFlags = tls ? ['--tls-cert', pem('cert'), '--tls-key', pem('key')] : [];
  const cluster = await startCluster(env, ['--nodes', '2', ...tlsFlags], null, app);
  const agent = tls ? new TlsAgent({ keepAlive, rejectUnauthorized: false }) : new Agent({ keepAlive });
  const make = () => exchange(new URL(cluster.url), { method: 'POST', agent });
  const cookies = (await Promise.all(Array.from({ length: users }, make))).map(({ set }) => set?.split(';')[0]);
  const run = async (count) => {
    let left = count;
    const loop = async (cookie) => {
      while (left-- > 0) await exchange(new URL(cluster.url), { method: 'POST', cookie, agent });
    };
    await Promise.all(cookies.map(loop));
  };
  const { balancers, nodes } = await cluster.status();
  const pids = (role === 'balancer' ? balancers : nodes).map(({ pid }) => pid);
  const spent = () => pids.reduce((sum, pid) => sum + cpuOf(pid), 0);
  // Warms up the JIT, and measures the cost without the profiler.
  await run(requests);
  const before = spent();
  await run(requests);
  const perRequest = (spent() - before) / requests;
  process.kill(pids[0], 'SIGUSR2');
  await run(requests);
  process.kill(pids[0], 'SIGUSR2');
  const shares = sharesOf(await readProfile(folder, pids[0]));
  agent.destroy();
  await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
  const rest = shares.slice(shown).reduce((sum, [, share]) => sum + share, 0);
  printTable(
    `${title}: ${perRequest.toFixed(0)} µs of processor time, all threads; of its loop's`,
    [...shares.slice(0, shown), ['all else', rest]].map(([cost, share]) => [cost, `${(100 * share).toFixed(1)} %`]),
  );
}

export async function benchProfile() {
  await profile('balancer', 'a proxied request, in the balancer');
  await profile('balancer', 'the same on a new connection', { keepAlive: false });
  await profile('balancer', 'the same on an open TLS connection', { tls: true });
  await profile('worker', 'a session write, in the workers');
}

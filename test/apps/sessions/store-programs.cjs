// Runs the operations of test/sessions/adapters/store-model on eight unchanged memory stores: in requests, sockets and timers.
const http = require('node:http');
const express = require('express');
const session = require('express-session');
const LruStore = require('memorystore')(session);
const { WebSocketServer } = require('ws');

const secret = 'a secret of the app, which has more than 32 characters';
const hourMs = 3_600_000;
const sparing = { resave: false, saveUninitialized: false, rolling: false, cookie: { maxAge: hourMs } };
const eager = { resave: true, saveUninitialized: true, rolling: true, cookie: {} };
/** By name: the store, and a function that gives an upgrade its session. */
const stores = {};

const tenths = (ms) => (typeof ms === 'number' ? Math.round((10 * ms) / hourMs) + 0 : ms);

/** The values with their types, and the times of the cookie in tenths of an hour. */
function describe(found) {
  if (typeof found !== 'object' || found === null) return found === undefined ? 'undefined' : found;
  if (found instanceof Date) return `Date ${found.getTime()}`;
  if (Array.isArray(found)) return found.map(describe);
  const { cookie, ...values } = found;
  const shown = Object.fromEntries(Object.entries(values).map(([name, value]) => [name, describe(value)]));
  if (cookie === undefined) return shown;
  const { expires, originalMaxAge, path } = cookie;
  const left = expires ? `${typeof expires} ${tenths(new Date(expires) - Date.now())}` : null;
  return { ...shown, cookie: { left, maxAge: tenths(originalMaxAge ?? null), path } };
}

const cookieFor = (hours) =>
  hours === null ? { path: '/', expires: null } : { path: '/', expires: new Date(Date.now() + hours * hourMs) };
const valueFor = (value) => (value === 'date' ? { since: new Date(7) } : structuredClone(value));
const sidOf = ({ session: own }) => own?.sessionStoreId ?? own?.sessionId ?? own?.id;

/** The arguments of a store call, before its callback. */
function argumentsOf({ call, key, name, value, hours }, holder) {
  const sid = key === 'own' ? (sidOf(holder) ?? 'none') : key;
  if (call === 'set') return [sid, { cookie: cookieFor(hours), [name]: valueFor(value) }];
  if (call === 'touch') return [sid, { cookie: cookieFor(hours), ignored: true }];
  return call === 'get' || call === 'destroy' ? [sid] : [];
}

const method = (holder, name) => new Promise((done) => holder.session[name]((error) => done(Boolean(error))));

const acts = {
  look: ({ session: own }) => describe({ ...own, cookie: undefined }),
  assign: ({ session: own }, { name, value }) => void Object.assign(own, { [name]: valueFor(value) }),
  remove: ({ session: own }, { name }) => void Reflect.deleteProperty(own, name),
  push({ session: own }, { value }) {
    own.list ??= [];
    own.list.push(value);
  },
  remember({ session: own }) {
    own.cookie.maxAge = 2 * hourMs;
  },
  save: (holder) => method(holder, 'save'),
  reload: (holder) => method(holder, 'reload'),
  regenerate: (holder) => method(holder, 'regenerate'),
  destroy: (holder) => method(holder, 'destroy'),
  generate: (holder, _, store) => store.generate(holder),
  prolong: (holder, _, store) => new Promise((done) => store.touch(sidOf(holder), holder.session.touch(), done)),
  /** Reads a session, changes the result, and sets it. */
  async edit(holder, { key, name, value }, store) {
    const sid = key === 'own' ? sidOf(holder) : key;
    const found = await new Promise((done) => store.get(sid, (_, result) => done(result)));
    if (found) await new Promise((done) => store.set(sid, Object.assign(found, { [name]: value }), done));
  },
};

/** Returns what the operations have seen, in the order in which they have finished. */
async function run(name, holder, operations) {
  const { store } = stores[name];
  const seen = [];
  const started = [];
  for (const [at, operation] of operations.entries()) {
    const { act, call, wait } = operation;
    if (act !== undefined) {
      await Promise.all(started);
      if (holder.session || (act === 'edit' && operation.key !== 'own'))
        seen.push([at, await acts[act](holder, operation, store)]);
    } else if (wait === 'never') store[call](...argumentsOf(operation, holder), store.all ? undefined : () => {});
    else {
      const done = new Promise((resolve) =>
        store[call](...argumentsOf(operation, holder), (...results) => resolve(seen.push([at, describe(results)]))),
      );
      started.push(done);
      if (wait === 'at once') await done;
    }
  }
  await Promise.all(started);
  return seen;
}

/** Outside a request no response waits for a call without a callback. A later callback does. */
async function runOutside(name, holder, operations) {
  const seen = await run(name, holder, operations);
  await new Promise((done) => stores[name].store.get('none', done));
  return { seen };
}

async function handle(name, holder, query) {
  const { operations, pause } = JSON.parse(query.program);
  if (pause !== undefined)
    await new Promise((done) => http.get(pause, (response) => response.resume().on('end', done)));
  return { seen: await run(name, holder, operations), sid: sidOf(holder) };
}

const app = express();
const jobs = [];
setInterval(() => jobs.shift()?.(), 1);
app.get('/timer/:name', (req, res) =>
  jobs.push(async () => res.json(await runOutside(req.params.name, {}, JSON.parse(req.query.program).operations))),
);

for (const [kind, Store] of Object.entries({ express: session.MemoryStore, lru: LruStore })) {
  for (const [variant, options] of Object.entries({ sparing, eager })) {
    const [name, store] = [`${kind}-${variant}`, new Store()];
    const sessions = session({ ...options, secret, name, store });
    stores[name] = { store, open: (req, done) => sessions(req, {}, () => done(req)) };
    app.get(`/${name}`, sessions, async (req, res) => res.json(await handle(name, req, req.query)));
  }
}

const fastify = require('fastify')();
const fastifyStores = Object.entries({ fastify: 'fastify-session-11.1', 'fastify-11.2': '@fastify/session' }).flatMap(
  ([kind, from]) =>
    Object.entries({ sparing, eager }).map(([variant, options]) => [`${kind}-${variant}`, require(from), options]),
);
for (const [name, fastifySession, options] of fastifyStores) {
  const store = new fastifySession.MemoryStore();
  fastify.register(async (scope) => {
    await scope.register(require('@fastify/cookie'));
    const cookie = { ...options.cookie, secure: false };
    await scope.register(fastifySession, { ...options, cookie, secret, cookieName: name, store });
    const open = (req, done, holder = {}) =>
      scope.decryptSession(scope.parseCookie(req.headers.cookie)[name], holder, () => done(holder));
    stores[name] = { store, open };
    scope.get(`/${name}`, (request) => handle(name, request, request.query));
  });
}

const server = http.createServer((req, res) => (req.url.startsWith('/fastify') ? fastify.routing : app)(req, res));
new WebSocketServer({ server }).on('connection', (socket, req) => {
  const name = req.url.slice(1);
  stores[name].open(req, (holder) => {
    socket.on('message', async (text) => socket.send(JSON.stringify(await runOutside(name, holder, JSON.parse(text)))));
    socket.send('{}');
  });
});
fastify.ready(() => server.listen(process.env.PORT, '127.0.0.1', () => process.send?.(server.address().port)));

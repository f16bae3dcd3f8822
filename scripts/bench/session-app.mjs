// An app with one number in its session: POST counts on, GET shows it. With the sessions that SESSIONS names (limpet, redis, memory, appending);
// under Express, or with APP=plain as a plain node:http server.
import { openSync, writeSync } from 'node:fs';
import { createServer } from 'node:http';

async function makeSessions() {
  if (process.env.SESSIONS === 'limpet') return (await import('limpet')).session();
  if (process.env.SESSIONS === undefined) return null;
  const { default: session } = await import('express-session');
  const options = { secret: 'bench', resave: false, saveUninitialized: false, name: 'JSESSIONID' };
  if (process.env.SESSIONS === 'appending') return session({ ...options, store: appendingStore(session) });
  return session(process.env.SESSIONS === 'redis' ? { ...options, store: await openRedis() } : options);
}

/** The least that a store can do for sessions that survive its process: a memory store that appends each `set` to a file. */
function appendingStore({ MemoryStore }) {
  const [store, file] = [new MemoryStore(), openSync(`${process.env.APPEND_TO}.${process.pid}`, 'a')];
  store.set = (sid, session, done) => {
    MemoryStore.prototype.set.call(store, sid, session, done);
    writeSync(file, `${sid} ${store.sessions[sid]}\n`);
  };
  return store;
}

async function openRedis() {
  const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')]);
  return new RedisStore({ client: await createClient({ url: process.env.REDIS_URL }).connect() });
}

const withSession = await makeSessions();

function count(req) {
  if (req.session === undefined) return 1;
  if (req.method === 'POST') req.session.count = (req.session.count ?? 0) + 1;
  return req.session.count ?? 0;
}

function respondPlain(req, res) {
  const respond = () => {
    const text = JSON.stringify({ count: count(req) });
    res.writeHead(200, { 'content-type': 'application/json', 'content-length': text.length }).end(text);
  };
  if (withSession === null) respond();
  else withSession(req, res, respond);
}

async function makeExpress() {
  const { default: express } = await import('express');
  const app = express();
  app.disable('x-powered-by').disable('etag');
  if (withSession !== null) app.use(withSession);
  return app.all('/', (req, res) => res.json({ count: count(req) }));
}

const server = createServer({ keepAliveTimeout: 0 }, process.env.APP === 'plain' ? respondPlain : await makeExpress());
server.listen(process.env.SOCKET ?? process.env.PORT ?? 3000, () => process.send?.(server.address()));

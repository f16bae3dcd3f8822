// An Express app with one number in its session: POST counts on, GET shows it. With the sessions that SESSIONS names (redis or memory).
// With APP=page, it shows the number on a page of PAGE_KB with products from SQLite, which loads a script of 650 KB.
// With BUILD, it serves that folder's files.
// With CART_LINES=<n>, the session also has a cart of that many lines, which each click sums up and each POST changes.
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

async function makeSessions() {
  if (process.env.SESSIONS === undefined) return null;
  const { default: session } = await import('express-session');
  const options = { secret: 'bench', resave: false, saveUninitialized: false, name: 'JSESSIONID' };
  return session(process.env.SESSIONS === 'redis' ? { ...options, store: await openRedis() } : options);
}

async function openRedis() {
  const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')]);
  return new RedisStore({ client: await createClient({ url: process.env.REDIS_URL }).connect() });
}

const withSession = await makeSessions();

const cartLines = Number(process.env.CART_LINES ?? 0);
const makeLine = (_, id) => ({
  id,
  name: `Product ${id}`,
  price: id + 0.99,
  count: 1,
  tags: ['new', 'sale'],
  note: 'Wrap it as a gift',
});

/** Throws if a change of the cart is missing. */
function useCart({ session, method }) {
  session.cart ??= Array.from({ length: cartLines }, makeLine);
  const { cart, count: writes = 0 } = session;
  const items = cart.reduce((sum, line) => sum + line.count, 0);
  if (items !== cartLines + writes) throw new Error(`the cart has ${items} items after ${writes} writes`);
  if (method === 'POST') cart[writes % cartLines].count += 1;
}

function count(req) {
  if (req.session === undefined) return 1;
  if (cartLines > 0) useCart(req);
  if (req.method === 'POST') req.session.count = (req.session.count ?? 0) + 1;
  return req.session.count ?? 0;
}

/** The paragraphs of Fastify's manual. Made-up text compresses much better or much worse than real text. */
function readProse() {
  const folder = new URL('docs/', import.meta.resolve('fastify'));
  const files = readdirSync(folder, { recursive: true }).filter((name) => name.endsWith('.md'));
  const manual = files.sort().map((name) => readFileSync(new URL(name, folder), 'utf8'));
  const paragraphs = manual.flatMap((text) => text.replace(/```.*?```/gs, '').split('\n\n'));
  return paragraphs.filter((paragraph) => /^[A-Z]/.test(paragraph)).join(' ');
}

/** What an ordinary page does: one query of 60 rows by an index, and a template that escapes their text. */
async function makePage() {
  const [{ DatabaseSync }, { default: ejs }] = await Promise.all([import('node:sqlite'), import('ejs')]);
  const database = new DatabaseSync(':memory:');
  database.exec(`CREATE TABLE products (id INTEGER PRIMARY KEY, shelf INTEGER, name TEXT, about TEXT, cents INTEGER);
    CREATE INDEX by_shelf ON products (shelf)`);
  const insert = database.prepare('INSERT INTO products VALUES (?, ?, ?, ?, abs(random() % 10000))');
  const prose = readProse();
  // The rest of a row's bytes are its markup and its escapes.
  const length = Math.round((0.99 * 1_000 * Number(process.env.PAGE_KB ?? 10)) / 60) - 75;
  for (let id = 0; id < 6_000; id += 1) {
    const from = (id * length) % (prose.length - length);
    insert.run(id, Math.floor(id / 60), `Product ${id}`, prose.slice(from, from + length));
  }
  const cheapest = database.prepare('SELECT * FROM products WHERE shelf = ? ORDER BY cents LIMIT 60');
  const render =
    ejs.compile(`<!doctype html><title>Shop</title><script type="application/json">{"count":<%= count %>}</script><ul>
    <% for (const one of products) { %><li><a href="/products/<%= one.id %>"><%= one.name %></a><p><%= one.about %></p><b><%= (one.cents / 100).toFixed(2) %></b></li>
    <% } %></ul><script src="/script.js"></script>`);
  return (req, res) => {
    const products = cheapest.all(Math.floor(Math.random() * 100));
    res.send(render({ count: count(req), products }));
  };
}

/** Stores the sessions of users who never come back. */
async function storeSessions({ sessionStore: store, session: { cookie }, params }, res) {
  const set = (id, data) =>
    new Promise((resolve, reject) => store.set(id, data, (error) => (error ? reject(error) : resolve())));
  const ids = Array.from({ length: Number(params.count) }, () => randomBytes(24).toString('base64url'));
  await Promise.all(ids.map((id) => set(id, { cookie, count: 1 })));
  res.end();
}

/** Two requests that are sent together and take this long overlap, even on a busy machine. */
const slowMs = 200;

async function setAttribute({ session, params }, res) {
  await sleep(slowMs);
  session[params.name] = true;
  res.json({});
}

async function makeExpress() {
  const { default: express } = await import('express');
  const app = express();
  app.disable('x-powered-by').disable('etag');
  if (process.env.BUILD) app.use(express.static(process.env.BUILD));
  if (withSession !== null) app.use(withSession);
  app.all('/', process.env.APP === 'page' ? await makePage() : (req, res) => res.json({ count: count(req) }));
  if (process.env.APP === 'page') {
    const script = fileURLToPath(import.meta.resolve('axe-core/axe.min.js'));
    app.get('/script.js', (_, res) => res.sendFile(script, { dotfiles: 'allow' }));
    app.post('/attributes/:name', setAttribute);
    app.get('/attributes', (req, res) => res.json(Object.keys(req.session)));
  }
  return app.post('/stored/:count', storeSessions);
}

const server = createServer({ keepAliveTimeout: 0 }, await makeExpress());
server.listen(process.env.SOCKET ?? process.env.PORT ?? 3000, () => process.send?.(server.address()));

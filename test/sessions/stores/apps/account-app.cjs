// With a `CONNECT_REDIS` URL it keeps its sessions with connect-redis, unless its file is named dropped.cjs.
const session = require('express-session');
const app = require('express')();

const { CONNECT_REDIS: url, PREFIX: prefix, OWN_IDS: hasOwnIds, TTL: ttl, NO_MAX_AGE: hasNoMaxAge } = process.env;
let store;
if (url && !__filename.endsWith('dropped.cjs')) {
  const client = require('redis').createClient({ url });
  client.on('error', () => {}).connect();
  // connect-redis exports itself only to `import`, so this names its file.
  const { RedisStore } = require(
    require('node:module')
      .findPackageJSON('connect-redis', __filename)
      .replace('package.json', 'dist/connect-redis.js'),
  );
  store = new RedisStore({
    client,
    prefix,
    ttl: ttl && (hasNoMaxAge ? Number(ttl) : () => Number(ttl)),
  });
}
const genid = hasOwnIds && (() => require('node:crypto').randomUUID());
const cookie = hasNoMaxAge ? {} : { maxAge: 3_600_000 };
const options = { secret: 'a secret', resave: false, saveUninitialized: false, cookie };
app.use(session({ store, genid, ...options }));

const call = (req, method, ...args) =>
  new Promise((resolve, reject) =>
    req.sessionStore[method](...args, (error, result) => (error ? reject(error) : resolve(result))),
  );

app.get('/in', (req, res) =>
  req.session.regenerate(() => {
    Object.assign(req.session, { user: req.query.user, clicks: 0 });
    res.send('in');
  }),
);
app.get('/click', (req, res) => res.send(req.session.user ? `${req.session.user} ${++req.session.clicks}` : 'nobody'));
app.get('/me', (req, res) => res.send(req.session.user ?? 'nobody'));
app.get('/remember', (req, res) => {
  req.session.cookie.maxAge = 3_600_000;
  res.json(++req.session.clicks);
});
// Saves the session again without reading it first, as a job may.
app.get('/rewrite', async (req, res) =>
  res.json((await call(req, 'set', req.query.sid, { cookie: {}, user: 'new' })) ?? null),
);
app.get('/out', (req, res) => req.session.destroy(() => res.send('out')));
// Ends the user's other sessions. connect-redis lists an array, and a memory store an object.
app.get('/password', async (req, res) => {
  for (const [key, { id = key, user }] of Object.entries(await call(req, 'all')))
    if (user === req.session.user && id !== req.sessionID) await call(req, 'destroy', id);
  res.send('changed');
});
// The middleware is not used. It only names the attribute.
const limpet = require('limpet');
if (process.env.LIMPET_NODE) limpet.session({ index: 'user' });
app.get('/everywhere', async (req, res) => res.json(await limpet.sessions.destroyAll(req.query.user)));
app.get('/length', async (req, res) => res.json(await call(req, 'length')));
app.get('/clear', async (req, res) => res.json((await call(req, 'clear')) ?? null));
// Changes the session, and responds when /release is called.
const held = [];
app.get('/hold', (req, res) => {
  req.session.clicks += 1;
  held.push(res);
});
app.get('/held', (_req, res) => res.json(held.length));
app.get('/release', (_req, res) => res.json(held.splice(0).map((one) => one.end()).length));
app.listen(process.env.PORT);

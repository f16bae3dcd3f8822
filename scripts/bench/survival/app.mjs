// The Express app of all sides. POST counts on in the session and GET shows the count, each after a wait as for a database. With REDIS_URL its
// store is connect-redis. It starts and stops gracefully, as https://pm2.keymetrics.io/docs/usage/signals-clean-restart/ advises.
import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';

const databaseMs = 20;

async function openRedis(url) {
  const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')]);
  return new RedisStore({ client: await createClient({ url }).on('error', console.error).connect() });
}

const { BROKEN, PORT, REDIS_URL } = process.env;
function fail() {
  // This file tells a rollback from a deploy that has failed before it met the fault.
  writeFileSync(`broken-${BROKEN}`, '');
  throw new Error(`this version is broken: ${BROKEN}`);
}
if (BROKEN === 'start') fail();
const store = REDIS_URL === undefined ? undefined : await openRedis(REDIS_URL);

const app = express();
app.use(session({ secret: 'bench', resave: false, saveUninitialized: false, store }));
app.all(['/', '/checkout'], async (req, res) => {
  await sleep(databaseMs);
  if (BROKEN === 'pages' || (BROKEN === 'checkout' && req.path === '/checkout')) fail();
  if (req.method === 'POST') req.session.count = (req.session.count ?? 0) + 1;
  res.json({ count: req.session.count ?? 0, pid: process.pid });
});

const server = app.listen(PORT, '127.0.0.1', () => process.send?.('ready'));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => server.close(() => process.exit(0)));

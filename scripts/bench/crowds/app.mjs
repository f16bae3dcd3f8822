// An unchanged Express app. A page keeps the processor busy for `cpu` ms.
import express from 'express';
import session from 'express-session';
import { WebSocketServer } from 'ws';

async function openRedis() {
  const [{ RedisStore }, { createClient }] = await Promise.all([import('connect-redis'), import('redis')]);
  return new RedisStore({ client: await createClient({ url: process.env.REDIS_URL }).connect() });
}

const store = process.env.SESSIONS === 'redis' ? await openRedis() : undefined;
const app = express();
app.use(session({ secret: 'bench', resave: false, saveUninitialized: true, name: 'JSESSIONID', store }));
app.all('/page', ({ query }, res) => {
  for (const endsAt = performance.now() + Number(query.cpu); performance.now() < endsAt;);
  res.send('page');
});
app.all('/', (req, res) => req.resume().on('end', () => res.send('ok')));
const server = app.listen(process.env.SOCKET ?? process.env.PORT, () => process.send?.(server.address()));
server.keepAliveTimeout = 0;
new WebSocketServer({ server });

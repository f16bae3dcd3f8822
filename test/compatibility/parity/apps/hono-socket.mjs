// Counts a user's pages and WebSockets in the session.
import { serve, upgradeWebSocket } from '@hono/node-server';
import { Hono } from 'hono';
import { limpetSession } from 'limpet/hono';
import { WebSocketServer } from 'ws';

const app = new Hono().use(limpetSession()).use((c, next) => {
  c.get('session').visits = (c.get('session').visits ?? 0) + 1;
  return next();
});
const describe = (c) => `visit ${c.get('session').visits}`;
app.get('/', (c) => c.text(describe(c)));
app.get(
  '/chat',
  upgradeWebSocket((c) => ({ onMessage: (_, socket) => socket.send(describe(c)) })),
);
app.get('/closed', (c) => c.text('sign in', 401));
const websocket = { server: new WebSocketServer({ noServer: true }) };
serve({ fetch: app.fetch, port: Number(process.env.PORT), hostname: '127.0.0.1', websocket });

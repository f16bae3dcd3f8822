// The app of sleep.long.test.ts. It records each request that it runs, in the service's own folder.
import { hash } from 'node:crypto';
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';

const state = process.env.STATE_DIRECTORY;
if (existsSync(`${state}/broken`)) throw new Error('the database is down');
while (existsSync(`${state}/hangs`)) await sleep(100);

const app = express();
app.get('/events', (_req, res) => res.type('text/event-stream').write('data: open\n\n'));
app.use(session({ secret: 'test', resave: false, saveUninitialized: false }));
app.all('/', async (req, res) => {
  if (req.query.id) appendFileSync(`${state}/requests`, `${req.query.id}\n`);
  await sleep(Number(req.query.ms ?? 0));
  req.session.visits = (req.session.visits ?? 0) + 1;
  res.set('X-Start', process.env.INVOCATION_ID).send(`visit ${req.session.visits}`);
});
app.listen(process.env.PORT).on('upgrade', ({ headers }, socket) => {
  const accept = hash('sha1', `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`, 'base64');
  socket.on('error', () => {}).on('end', () => socket.end());
  socket
    .resume()
    .write(`HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
});

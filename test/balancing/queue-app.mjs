// An unchanged app whose requests to /hold wait for a file. All its nodes append what they run to the file `runs`.
import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';
import { WebSocketServer } from 'ws';

const app = express();
app.use(session({ secret: 'queue', resave: false, saveUninitialized: true }));
app.use(({ query }, _, next) => {
  if (query.name !== undefined) appendFileSync('runs', `${query.name}\n`);
  next();
});
app.get('/events', (_, res) => res.type('text/event-stream').write('data: 1\n\n'));
app.post('/hold', async (_, res) => {
  while (!existsSync('go')) await sleep(10);
  res.end();
});
app.all('/', (req, res) => req.resume().on('end', () => res.send(process.env.LIMPET_NODE)));
new WebSocketServer({ server: app.listen(process.env.PORT) });

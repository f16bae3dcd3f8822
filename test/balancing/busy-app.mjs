// An unchanged app whose event loop can be kept busy, and which lists the requests that it has seen.
import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';
import { WebSocketServer } from 'ws';

// The start waits for as long as the file `hold` exists.
while (existsSync('hold')) await sleep(10);

const seen = [];
const bodies = [];
const queries = [];
let pages = 0;
// The turns of the event loop in which a WebSocket for /turn has come.
let [upgradeTurns, isTurnCounted] = [0, false];
const pause = (ms = 10) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const slowDown = (turns) => turns > 0 && setImmediate(() => pause() && slowDown(turns - 1));
const app = express();
app.use((req, _, next) => {
  if (req.query.name !== undefined) seen.push(req.query.name);
  next();
});
// Blocks the event loop until the file `<file>.end` exists. The next turns take 10 ms each, as on a busy machine.
app.get('/block', ({ query: { file } }, res) => {
  // The retry after a kill does not block the buddy.
  if (existsSync(file)) return void res.end('done');
  writeFileSync(file, '');
  while (!existsSync(`${file}.end`)) pause();
  for (const query of queries.splice(0)) query.end();
  slowDown(30);
  res.end('done');
});
// Waits as for a database, and responds at the end of the next block.
app.get('/query', (_, res) => queries.push(res));
// All nodes append to one file.
app.post('/save', ({ query }, res) => res.end(appendFileSync('saves', `${query.name}\n`)));
app.post('/die', ({ query }) => {
  appendFileSync('saves', `${query.name}\n`);
  process.kill(process.pid, 'SIGKILL');
});
app.use(session({ secret: 'busy', resave: false, saveUninitialized: true }));
app.get('/page', (req, res) => {
  for (const endsAt = performance.now() + Number(req.query.ms); performance.now() < endsAt;);
  pages += 1;
  res.send('page'.repeat(100));
});
// As `/page`, but leaves the processor to others.
app.all('/sleep', (req, res) => res.end(pause(Number(req.query.ms))));
app.get('/print', (_, res) => process.stderr.write('printed\n', () => res.end()));
app.get('/wait', (req, res) => setTimeout(() => res.end(), Number(req.query.ms)));
app.get('/poll', () => {});
app.post('/count', (req, res) => {
  req.session.count = (req.session.count ?? 0) + 1;
  res.json({ count: req.session.count, node: process.env.LIMPET_NODE });
});
// As `/count`, but it notes each run in the file `saves`, and first blocks for `ms`, or waits until `file` exists.
app.all('/slow-count', async (req, res) => {
  const { name, ms = 0, file = '.' } = req.query;
  appendFileSync('saves', `${name} ${process.env.LIMPET_NODE}\n`);
  while (!existsSync(file)) await sleep(10);
  pause(Number(ms));
  req.session.count = (req.session.count ?? 0) + 1;
  res.end();
});
app.all('/', (req, res) => {
  let bytes = 0;
  req.on('data', ({ length }) => {
    bytes += length;
  });
  req.on('end', () => {
    if (bytes > 0) bodies.push(`${req.query.name} ${bytes}`);
    res.json({ seen, bodies, pages, upgradeTurns });
  });
});
const server = app.listen(process.env.PORT);
// While the file `closing` exists, the app ends its side of a connection just as a request comes, as a graceful shutdown may.
server.on('connection', (socket) => existsSync('closing') && socket.end());
server.on('upgrade', ({ url }) => seen.push(...new URL(url, 'http://localhost').searchParams.getAll('name')));
server.on('upgrade', ({ url }) => {
  if (url !== '/turn' || isTurnCounted) return;
  [upgradeTurns, isTurnCounted] = [upgradeTurns + 1, true];
  setImmediate(() => {
    isTurnCounted = false;
  });
});
new WebSocketServer({ server });

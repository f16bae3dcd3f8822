// An express-session app that knows nothing of Limpet. Each tab of a user counts its writes in an attribute of its own.
const { createHash } = require('node:crypto');
const { appendFileSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { pipeline, Readable } = require('node:stream');
const { setTimeout: sleep } = require('node:timers/promises');
const express = require('express');
const session = require('express-session');
const { WebSocketServer } = require('ws');

const { START_MS, SHUTDOWN, DOWNLOAD_BYTES, LIMPET_NODE, LIMPET_APP_VERSION } = process.env;
const download = Buffer.alloc(Number(DOWNLOAD_BYTES), 'abcdefghijklm');
const sessions = session({ secret: 'generated', resave: false, saveUninitialized: false });

/** The order of these lines shows which process has served what, and whether two have served at the same time. */
const record = (id) => appendFileSync('journal.txt', `${process.pid} ${id}\n`);

// As an app with a data file: it reads its edits at the start, and writes them at the end.
const edits = JSON.parse(readFileSync('edits.json', 'utf8'));
process.on('exit', () => {
  writeFileSync(`edits.${process.pid}`, JSON.stringify(edits));
  renameSync(`edits.${process.pid}`, 'edits.json');
});

const describe = ({ session, query }) => ({
  user: session.user,
  count: session[query.tab] ?? 0,
  node: LIMPET_NODE,
  version: LIMPET_APP_VERSION,
});

function count(req) {
  record(`${req.query.id} edits`);
  edits.push(req.query.id);
  req.session[req.query.tab] = (req.session[req.query.tab] ?? 0) + 1;
}

const app = express().disable('etag').use(sessions);
app.use(async (req, _res, next) => {
  record(req.query.id);
  if (req.query.ms) await sleep(Number(req.query.ms));
  next();
});
app.post('/sign-in', (req, res, next) =>
  req.session.regenerate((error) => {
    if (error) return next(error);
    req.session.user = req.query.user;
    res.json(describe(req));
  }),
);
app.get('/read', (req, res) => res.json(describe(req)));
app.get('/edits', (_req, res) => res.json(edits));
app.post('/write', (req, res) => {
  count(req);
  res.json(describe(req));
});
app.post('/form', (req, res) => req.resume().once('end', () => res.json(describe(req))));
app.post('/upload', async (req, res) => {
  const hash = createHash('sha1');
  for await (const piece of req) hash.update(piece);
  count(req);
  res.json({ ...describe(req), digest: hash.digest('hex') });
});
app.get('/sent', (_req, res) => res.send(download));
app.get('/piped', (_req, res) => {
  function* pieces() {
    for (let at = 0; at < download.length; at += 65_536) yield download.subarray(at, at + 65_536);
  }
  pipeline(Readable.from(pieces()), res, () => {});
});
app.get('/events', (req, res) => {
  let sent = 0;
  const send = () => res.write(`data: ${JSON.stringify({ user: req.session.user, number: sent++ })}\n\n`);
  res.type('text/event-stream');
  send();
  const timer = setInterval(send, 100);
  res.once('close', () => clearInterval(timer));
});

const sockets = new WebSocketServer({ noServer: true });
function upgrade(req, connection, head) {
  const id = new URL(req.url, 'http://app').searchParams.get('id');
  record(id);
  sessions(req, {}, () =>
    sockets.handleUpgrade(req, connection, head, (socket) => {
      socket.on('error', () => {});
      socket.on('message', (text) => {
        record(id);
        socket.send(`${req.session.user} ${text}`);
      });
    }),
  );
}

setTimeout(() => {
  const server = app.listen(process.env.PORT).on('upgrade', upgrade);
  if (SHUTDOWN === 'closes') process.on('SIGTERM', () => server.close(() => process.exit(0)));
  if (SHUTDOWN === 'lingers') process.on('SIGTERM', () => setTimeout(() => process.exit(0), 1_200));
}, Number(START_MS));

// As a logger that flushes its file. A request that is sent to the process now is never read.
process.on('exit', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150));

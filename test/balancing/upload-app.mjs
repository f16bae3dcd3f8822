// Responds to each POST before it has read the body. `GET /seen/<name>` tells what has become of that body.
import { createHash } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Writable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import express from 'express';
import session from 'express-session';

const seen = new Map();
const app = express();
app.use(session({ secret: 'uploads', resave: false, saveUninitialized: false }));
app.get('/seen/:name', (req, res) => res.json(seen.get(req.params.name) ?? null));
app.get('/uploads', (req, res) => res.json(req.session.uploads));

app.post('/read/:name', (req, res) => {
  const { status = 202, pauseMs = 0, file } = req.query;
  const hash = createHash('sha256');
  const write = (_chunk, _encoding, done) => (pauseMs ? setTimeout(done, pauseMs) : done());
  const record = (end) => {
    seen.set(req.params.name, end);
    if (file) appendFileSync(file, end);
  };
  req.pipe(new Writable({ write }));
  req.on('data', (chunk) => hash.update(chunk)).on('end', () => record(hash.digest('hex')));
  req.on('error', ({ code }) => record(code));
  req.session.uploads = (req.session.uploads ?? 0) + 1;
  res.status(Number(status)).end('taken');
});

app.post('/stop/:status', (req, res) => {
  req.once('data', () => {
    req.pause();
    setTimeout(() => res.status(Number(req.params.status)).end('enough'), 20);
  });
});

app.get('/by-hand', (req, res) => {
  res.finished = true;
  req.socket.write('HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\n"raw"');
});
app.get('/own-call', async (_, res) =>
  res.json(await (await fetch(`http://localhost:${process.env.PORT}/by-hand`)).json()),
);

// As apps do, it would respond again after an error, which throws.
app.post('/refuse/:status/:how', (req, res) => {
  req.on('error', () => res.status(500).send());
  req.on('data', () => {
    if (req.params.how === 'pause') req.pause();
    if (!res.headersSent) res.status(Number(req.params.status)).end();
  });
  req.socket.on('close', () => setImmediate(() => seen.set(req.query.name, 'closed')));
});

// Under node, none of these gets an error once it has responded. Express 4 does not catch what a handler rejects with.
const discard = () => new Writable({ write: (_chunk, _encoding, done) => done() });
const carelessReaders = {
  pipeline: (req) => pipeline(req, discard()),
  lines: (req) => createInterface({ input: req }).on('line', () => {}),
  again: (req, res) => pipeline(req, discard()).catch(() => res.status(500).json('failed')),
};
app.post('/careless/:how/:name', (req, res) => {
  carelessReaders[req.params.how](req, res);
  req.socket.on('close', () => setTimeout(() => seen.set(req.params.name, process.pid), 20));
  res.status(202).end();
});

app.post('/paused/:name', async (req, res) => {
  let bytes = 0;
  try {
    for await (const chunk of req) {
      if (bytes === 0) await sleep(Number(req.query.pauseMs), res.status(202).end());
      bytes += chunk.length;
    }
    seen.set(req.params.name, bytes);
  } catch ({ code }) {
    seen.set(req.params.name, code);
  }
});
// By the time it reads, the buffer is full. So the first read takes only buffered bytes.
app.post('/late/:name', async (req, res) => {
  while (!req.complete && req.readableLength < req.readableHighWaterMark) await sleep(5);
  const hash = createHash('sha256');
  const write = (chunk, _encoding, done) => {
    hash.update(chunk);
    if (res.headersSent) done();
    else res.status(202).on('close', done).end();
  };
  await pipeline(req, new Writable({ highWaterMark: 1, write }));
  seen.set(req.params.name, hash.digest('hex'));
});
app.get('/keep-alive/:ms', (req, res) => {
  server.keepAliveTimeout = Number(req.params.ms);
  res.json(true);
});

app.post('/unread', (_, res) => res.status(401).end('who?'));
const server = app.listen(process.env.PORT);

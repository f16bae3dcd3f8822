// An app as people run it under pm2, behind one proxy.
const { spawn } = require('node:child_process');
const express = require('express');
const { WebSocketServer } = require('ws');
const log = require('pino')({ base: null, timestamp: false });

// Not by an exception: pm2 7 takes one at this point for an unhandled rejection, and leaves the process running.
if (process.env.SETTING === 'broken') {
  console.error('the database is not there');
  process.exit(1);
}

const leaked = [];
const app = express().set('trust proxy', 1);
app.get('/', (req, res) => {
  res.json({ pid: process.pid, setting: process.env.SETTING, ip: req.ip, protocol: req.protocol });
});
app.post('/log', (_req, res) => {
  log.error({ order: 7 }, 'app: payment failed');
  console.log('app: \u001b[32mgreen\u001b[0m\tand "quoted"');
  console.error('standard error of the app');
  res.end();
});
app.post('/crash', () =>
  setImmediate(() => {
    throw new Error('the app has crashed');
  }),
);
app.post('/signal', (_req, res) => res.json(process.pid).on('close', () => process.kill(process.pid, 'SIGTERM')));
app.post('/leak', (_req, res) => {
  leaked.push(Buffer.alloc(300 * 1024 ** 2, 1));
  res.json(process.pid);
});
app.post('/hang', (_req, res) => {
  res.json(process.pid).on('close', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
});
// As Puppeteer starts Chromium.
app.post('/browser', (_req, res) => res.json(spawn('sleep', ['600'], { detached: true }).pid));
app.get('/slow', (_req, res) => {
  console.log('app: a slow request has begun');
  setTimeout(() => res.send('done'), 3_000);
});

const server = app.listen(process.env.PORT, '127.0.0.1', () => console.log('app: listening'));
server.keepAliveTimeout = 620_000;
server.maxRequestsPerSocket = Number(process.env.REQUESTS_MAX ?? 0);
const sockets = new WebSocketServer({ server });

process.on('SIGINT', () => {
  for (const socket of sockets.clients) socket.close(1001);
  server.close(() => process.stdout.write('app: closed\n', () => process.exit(0)));
});

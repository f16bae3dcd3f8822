// The README's app, with routes that show what it knows of a visitor, a long download, and an event stream that never ends.
import { basename } from 'node:path';
import { Readable } from 'node:stream';
import express from 'express';
import session from 'express-session';

const app = express();
app.get('/name', (_req, res) => res.send(basename(process.cwd())));
app.get('/visitor', (req, res) => {
  const { 'x-forwarded-user': user, 'x-real-ip': realIp } = req.headers;
  res.json({ ip: req.ip, port: req.socket.remotePort, protocol: req.protocol, realIp, user });
});
app.get('/self', async (_req, res) =>
  res.send(await (await fetch(`http://localhost:${process.env.PORT}/name`)).text()),
);
app.get('/megabytes/:count', (req, res) => {
  Readable.from(Array(Number(req.params.count)).fill(Buffer.alloc(1_000_000))).pipe(res);
});
app.get('/events', (_req, res) => res.type('text/event-stream').write('data: open\n\n'));
app.get('/slow', (_req, res) => {
  res.write('begun');
  setTimeout(() => res.end(' and ended'), 4_000);
});
app.use(session({ secret: 'only for tests', resave: false, saveUninitialized: false }));
app.get('/', (req, res) => {
  req.session.visits = (req.session.visits ?? 0) + 1;
  res.send(`visit ${req.session.visits}\n`);
});
app.listen(process.env.PORT);

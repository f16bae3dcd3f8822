// Messages, a job and a session, for several machines. A release is a file that sets `globalThis.release` and imports this one.
import express from 'express';
import session from 'express-session';
import { claimJob } from 'limpet';
import { publish, subscribe } from 'limpet/broadcast';
import { limpetAdapter } from 'limpet/socket.io';
import { Server } from 'socket.io';

const app = express();
const io = new Server(app.listen(process.env.PORT), { adapter: limpetAdapter(), connectionStateRecovery: {} });
io.on('connection', (socket) => socket.join('kitchen'));
io.on('who', (reply) => reply(process.pid));
const heard = [];
subscribe('lines', (line) => heard.push(line));

app.get('/publish', (req, res) => {
  for (let at = 0; at < Number(req.query.count); at++) publish('lines', new Map([['at', at]]));
  res.end();
});
app.get('/heard', (_req, res) => res.json(heard.map((line) => line.get('at'))));
app.get('/emit', (req, res) => res.json(io.to('kitchen').emit('line', req.query.text)));
app.get('/sockets', async (_req, res) => res.json((await io.fetchSockets()).length));
app.get('/acks', async (_req, res) => res.json(await io.timeout(30_000).emitWithAck('question')));
app.get('/peers', async (_req, res) => res.json((await io.serverSideEmitWithAck('who').catch(() => [])).length));
app.get('/job', async (req, res) => res.json(await claimJob(req.query.name, { holdMs: Number(req.query.holdMs) })));

app.use(session({ secret: 'site', resave: false, saveUninitialized: false }));
app.get('/in', (req, res) => {
  req.session.user = 'ann';
  res.send(globalThis.release);
});
app.get('/release', (req, res) => res.send(`${globalThis.release} ${req.session.user}`));

// An app for a browser, with a sign-in, an upload, a download, an event stream, a WebSocket and a chat on socket.io. Its page connects again by itself.
import { createHash } from 'node:crypto';
import express from 'express';
import session from 'express-session';
import { WebSocketServer } from 'ws';

// Only one host has socket.io.
const socketIo = await import('socket.io').catch(() => null);
const { limpetAdapter } = socketIo === null ? {} : await import('limpet/socket.io');

const page = `<!doctype html><title>first</title>
<form method="post" action="/in"><input name="user"><button id="in">Sign in</button></form>
<script>
  const heard = (window.heard = { stream: [], socket: [] });
  new EventSource('/events').onmessage = ({ data }) => heard.stream.push(data);
  (function connect() {
    const socket = new WebSocket('wss://' + location.host + '/socket');
    socket.onopen = () => socket.send('more');
    socket.onmessage = ({ data }) => heard.socket.push(data) && setTimeout(() => socket.send('more'), 100);
    socket.onclose = () => setTimeout(connect, 100);
  })();
</script>`;

/** Two people talk there: one by WebSocket, and one by long polling. */
const room = `<!doctype html><script src="/socket.io/socket.io.js"></script>
<script>
  window.said = [];
  window.people = ['websocket', 'polling'].map((transport) =>
    io({ transports: [transport], forceNew: true }).on('say', (text) => said.push(transport + ' ' + text)));
</script>`;

const sessions = session({
  secret: 'only-for-this-test',
  resave: false,
  saveUninitialized: false,
  cookie: { secure: 'auto' },
});
const news = (req) => `first ${req.session.user} ${process.pid}`;

const app = express().use(sessions);
app.get('/', (_req, res) => res.send(page));
app.get('/room', (_req, res) => res.send(room));
app.post('/click', (req, res) => {
  req.session.clicks = (req.session.clicks ?? 0) + 1;
  res.send(`${req.session.user} ${req.session.clicks}`);
});
app.get('/download', (req, res) => res.send(Buffer.alloc(Number(req.query.bytes), 'download')));
app.post('/in', express.urlencoded(), (req, res) => {
  req.session.user = req.body.user;
  res.redirect(303, '/');
});
app.put('/upload', async (req, res) => {
  const hash = createHash('sha256');
  for await (const chunk of req) hash.update(chunk);
  req.session.uploads = (req.session.uploads ?? 0) + 1;
  res.send(`${req.session.user} ${req.session.uploads} ${req.get('x-real-ip')} ${hash.digest('hex')}`);
});
app.get('/events', (req, res) => {
  res.type('text/event-stream').write('retry: 100\n\n');
  const timer = setInterval(() => res.write(`data: ${news(req)}\n\n`), 100);
  res.on('close', () => clearInterval(timer));
});

const server = app.listen(process.env.PORT);
if (socketIo !== null) {
  const io = new socketIo.Server(server, { adapter: limpetAdapter() });
  io.on('connection', (socket) => socket.on('say', (text) => socket.broadcast.emit('say', text)));
}

const sockets = new WebSocketServer({ noServer: true });
server.on('upgrade', (req, socket, head) => {
  if (req.url === '/socket')
    sockets.handleUpgrade(req, socket, head, (opened) => sockets.emit('connection', opened, req));
});
sockets.on('connection', (socket, req) => {
  const loaded = new Promise((resolve) => sessions(req, {}, resolve));
  socket.on('message', () => loaded.then(() => socket.send(news(req))));
});

// An app for a browser, with a sign-in, an upload, an event stream and a WebSocket. Its page connects again by itself.
import { createHash } from 'node:crypto';
import express from 'express';
import session from 'express-session';
import { WebSocketServer } from 'ws';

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

const sessions = session({
  secret: 'only-for-this-test',
  resave: false,
  saveUninitialized: false,
  cookie: { secure: 'auto' },
});
const news = (req) => `first ${req.session.user} ${process.pid}`;

const app = express().use(sessions);
app.get('/', (_req, res) => res.send(page));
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

const sockets = new WebSocketServer({ server: app.listen(process.env.PORT) });
sockets.on('connection', (socket, req) => {
  const loaded = new Promise((resolve) => sessions(req, {}, resolve));
  socket.on('message', () => loaded.then(() => socket.send(news(req))));
});

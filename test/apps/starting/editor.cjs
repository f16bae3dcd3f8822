// Keeps a document in memory while somebody edits it, and saves it whole. Appends what it does for users to the file `served`.
const { appendFileSync, existsSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { createServer } = require('node:net');
const express = require('express');
const session = require('express-session');
const { WebSocketServer } = require('ws');

const version = process.env.LIMPET_APP_VERSION;
const isMarked = (fault) => existsSync(`${version}.${fault}`);
const serve = () => appendFileSync('served', `${version}\n`);
const load = () => (existsSync('document') ? readFileSync('document', 'utf8') : '');
const when = (file, act) => {
  if (existsSync(file)) act();
  else setTimeout(when, 20, file, act);
};
if (isMarked('throws')) throw new Error('no such table');

const app = express();
app.use(session({ secret: 'fixed', resave: false, saveUninitialized: false }));
app.post('/count', (req, res) => {
  serve();
  req.session.count = (req.session.count ?? 0) + 1;
  res.send(String(req.session.count));
});
app.post('/slow', (_req, res) => {
  writeFileSync('slow-began', '');
  when('end-slow', () => {
    serve();
    res.send(version);
  });
});
app.get('/version', (_req, res) => res.send(version));
app.get('/download', (_req, res) => {
  res.write('begun ');
  when('end-download', () => res.end(version));
});
app.get('/events', (_req, res) => res.writeHead(200, { 'content-type': 'text/event-stream' }).write(':\n\n'));

const sockets = new WebSocketServer({ server: app.listen(process.env.PORT) });
if (process.env.SECOND_PORT)
  createServer((socket) => socket.write(version)).listen(process.env.SECOND_PORT, '127.0.0.1');
let open = '';
sockets.on('connection', (socket) => {
  serve();
  if (sockets.clients.size === 1) open = load();
  socket.on('close', serve);
  socket.on('message', (word) => {
    serve();
    open += `${word} `;
    writeFileSync(`document.${version}`, open);
    renameSync(`document.${version}`, 'document');
    socket.send(String(word));
  });
});

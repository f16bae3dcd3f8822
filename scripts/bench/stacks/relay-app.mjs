// An Express app without sessions: a page of 10 KB, a large download and upload, the files in FILES, and a WebSocket that echoes.
import { Readable } from 'node:stream';
import express from 'express';
import { WebSocketServer } from 'ws';

const app = express();
const rows = Array.from({ length: 200 }, (_, at) => ({ name: `Article ${at}`, cents: 199 + 37 * at }));
const render = () =>
  rows.map(({ name, cents }) => `<tr><td>${name}</td><td>${(cents / 100).toFixed(2)} EUR</td></tr>`).join('\n');
const mebibyte = Buffer.alloc(2 ** 20, 'a');

app.all('/', (_, res) => res.send(render()));
app.get('/file/:mib', (req, res) => {
  res.set('Content-Length', String(req.params.mib * mebibyte.length));
  Readable.from(Array(Number(req.params.mib)).fill(mebibyte)).pipe(res);
});
app.put('/file', (req, res) => {
  let bytes = 0;
  req.on('data', ({ length }) => (bytes += length)).on('end', () => res.send(String(bytes)));
});
const { FILES, SOCKET, PORT } = process.env;
if (FILES) app.use(express.static(FILES));
const server = SOCKET ? app.listen(SOCKET, () => process.send(SOCKET)) : app.listen(PORT, '127.0.0.1');
new WebSocketServer({ server }).on('connection', (socket) => socket.on('message', (data) => socket.send(data)));

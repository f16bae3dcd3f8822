// socket.io with dynamic namespaces and connection state recovery.
import { createServer } from 'node:http';
import { session } from 'limpet';
import { limpetAdapter } from 'limpet/socket.io';
import { Server } from 'socket.io';

const node = process.env.LIMPET_NODE;
const enter = session();
const server = createServer((req, res) => {
  enter(req, res, () => {
    req.session.isKnown = true;
    res.end(JSON.stringify({ node }));
  });
});

const io = new Server(server, { adapter: limpetAdapter(), connectionStateRecovery: {} });
io.on('where', (reply) => reply(node));
io.on('new_namespace', (namespace) => namespace.on('where', (reply) => reply(node)));
io.of(/^\/room-/).on('connection', (socket) => {
  const { nsp } = socket;
  if (!socket.recovered) {
    socket.join('members');
    socket.data.firstNode = node;
  }
  socket.emit('welcome', { node, ...socket.data });
  socket.on('peers', (reply) => io.serverSideEmit('where', (_, nodes) => reply(nodes.length)));
  socket.on('say', (text) => nsp.to('members').emit('said', text));
  socket.on('count', async (reply) => reply((await nsp.fetchSockets()).length));
  socket.on('where', async (reply) => reply(await nsp.serverSideEmitWithAck('where')));
  socket.on('poll', async (reply) => reply(await nsp.timeout(5_000).emitWithAck('vote')));
});
server.listen(process.env.PORT ?? 3000);

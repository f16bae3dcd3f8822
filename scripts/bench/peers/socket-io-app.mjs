// Socket.IO over several processes as the pages of @socket.io/sticky and express-session show it: the first process hands each connection to
// the one that has its Socket.IO session.
import cluster from 'node:cluster';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import session from 'express-session';
import { Server } from 'socket.io';

const { setupMaster, setupWorker } = createRequire(import.meta.url)(process.env.STICKY);
const server = createServer();
if (cluster.isPrimary) {
  // The least-connection method would send a whole burst of clients to the same process.
  setupMaster(server, { loadBalancingMethod: 'round-robin' });
  cluster.setupPrimary({ serialization: 'advanced' });
  const nodes = [cluster.fork(), cluster.fork()];
  cluster.on('exit', () => cluster.fork());
  // A client that connects before the workers are ready never gets a response.
  await Promise.all(nodes.map((node) => once(node, 'message')));
  server.listen(Number(process.env.PORT), '127.0.0.1');
} else {
  const io = new Server(server);
  setupWorker(io);
  io.engine.use(session({ secret: 'bench', resave: false, saveUninitialized: true }));
  io.on('connection', (socket) => {
    const { request } = socket;
    socket.on('count', (isWrite, reply) => {
      request.session.reload((error) => {
        if (error) return socket.disconnect();
        if (isWrite) request.session.count = (request.session.count ?? 0) + 1;
        request.session.save(() => reply(request.session.count ?? 0));
      });
    });
  });
  process.send('ready');
}

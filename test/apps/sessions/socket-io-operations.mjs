// Runs the operations that its clients send, with socket.io's default adapter under `node` and with Limpet's in a cluster.
import { createServer } from 'node:http';
import { limpetAdapter } from 'limpet/socket.io';
import { Server } from 'socket.io';

const node = process.env.LIMPET_NODE;
const server = createServer((_req, res) => res.end(node));
const options = {
  ...(node && { adapter: limpetAdapter() }),
  ...(process.env.RECOVERY && { connectionStateRecovery: {} }),
};
// The nodes make their servers in different orders.
const paths = node === 'n2' ? ['/staff', '/socket.io'] : ['/socket.io', '/staff'];

class Prices extends Map {
  toJSON() {
    return Object.fromEntries(this);
  }
}
const values = {
  plain: () => ({ list: [1, undefined, () => {}], at: new Date(0), none: null }),
  binary: () => ({ bytes: Buffer.from([1, 2, 3]) }),
  error: () => Object.assign(new Error('hidden'), { code: 'E_SHOWN' }),
  converted: () => ({ prices: new Prices([['a', 1]]), key: { toJSON: (key) => key } }),
  functions: () => new Map([['act', () => {}]]),
  proto: () => JSON.parse('{"__proto__":{"isAdmin":true}}'),
  bigint: () => ({ id: 7n }),
};

const operations = {
  emit: (to, { value }) => to.emit('event', values[value]()),
  ask: async (to, { value }) => (await to.timeout(60_000).emitWithAck('ask', values[value]())).sort(),
  join: (to, { room }) => to.socketsJoin(room),
  leave: (to, { room }) => to.socketsLeave(room),
  list: async (to) =>
    (await to.fetchSockets())
      .map(({ id, data, rooms }) => [data.name, ...[...rooms].filter((one) => one !== id).sort()])
      .sort(),
  count: async (to) => (await to.allSockets()).size,
  remote: async (to) => (await to.fetchSockets()).forEach((socket) => void socket.emit('event', socket.data.name)),
  /** The caller must get these in this order, and not the event of the room that it joins afterwards. */
  order(to, { room }, socket) {
    to.emit('event', 'first');
    socket.emit('event', 'second');
    socket.nsp.to(room).emit('event', 'before the join');
    socket.join(room);
  },
  askLocal: async (_to, _step, socket) => socket.nsp.to(socket.id).local.timeout(60_000).emitWithAck('ask', 'local'),
  disconnect: (to) => to.disconnectSockets(),
  fail: (_to, _step, socket) => ['throw', 'reject'].map((event) => socket.nsp.serverSideEmit(event)),
  peers: async (_to, _step, socket) => (await socket.nsp.serverSideEmitWithAck('node')).sort(),
};

for (const path of paths) {
  const io = new Server(options).attach(server, { path });
  io.on('node', (reply) => reply(node));
  io.on('throw', () => JSON.parse('{'));
  io.on('reject', async () => JSON.parse('{'));
  io.on('connection', (socket) => {
    socket.data = { name: socket.handshake.auth.name, handlers: values.functions() };
    socket.on('node', (reply) => reply(node));
    socket.on('run', async (step, reply) => {
      const to = (step.isFromSocket ? socket.broadcast : io).to(step.to ?? []).except(step.except ?? []);
      try {
        reply((await operations[step.name](to, step, socket)) ?? null);
      } catch (error) {
        reply(error.message);
      }
    });
    // Messages of one node arrive in order, so all before it have arrived when every client has acknowledged this one.
    socket.on('settle', (reply) => io.timeout(60_000).emit('ping', reply));
  });
}
server.listen(process.env.PORT, '127.0.0.1', () => console.log(`port ${server.address().port}`));

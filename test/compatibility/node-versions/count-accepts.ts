import { readSync } from 'node:fs';
import { createServer } from 'node:net';
import { ListenCopies } from '../../../packages/balancer/src/listener/listen-copies.ts';

/*
 * Listens at descriptor 3, with copies behind it. For each byte of its input, it accepts all connections that wait, and prints how many each
 * turn has accepted. At `c` it closes the copies first.
 */

const backlog = 1_000;
const server = createServer((socket) => socket.on('error', () => {})).listen({ fd: 3 }, backlog);
const fds = Array.from({ length: Number(process.argv[2]) }, (_, at) => 4 + at);
const copies = new ListenCopies(server, fds, backlog);
const countOpen = (): Promise<number> => new Promise((resolve) => server.getConnections((_, open) => resolve(open)));

await new Promise(setImmediate);
console.log('listening');
for (const input = Buffer.alloc(1); readSync(0, input) > 0; ) {
  if (String(input) === 'c') copies.close();
  const turns: number[] = [];
  while (turns.at(-1) !== 0) {
    const before = await countOpen();
    await new Promise(setImmediate);
    turns.push((await countOpen()) - before);
  }
  await new Promise(setImmediate);
  console.log(turns.join(' '));
}

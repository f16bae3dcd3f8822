import { createServer, type Server } from 'node:net';

/** Ports for programs that must be told theirs before they start. */

/** The ports lie below the ephemeral range, from which the kernel serves `listen(0)` and every outgoing connection. */
const [firstPort, portCount] = [20_000, 6_000];

/** Null if the port is taken. */
function listen(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer().unref();
    server.once('error', () => resolve(null));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}

/** A listener on the port `portCount` above is the lock between test processes. The kernel releases it when this one ends. */
async function reserve(port: number): Promise<boolean> {
  if ((await listen(port + portCount)) === null) return false;
  const probe = await listen(port);
  if (probe !== null) await new Promise((resolve) => probe.close(resolve));
  return probe !== null;
}

/** The first of `count` consecutive free ports. No other test gets them while this process lives. */
export async function reservePort(count = 1): Promise<number> {
  for (let tries = 0; tries < 100; tries += 1) {
    const first = firstPort + Math.floor(Math.random() * (portCount - count));
    const reserved = await Promise.all(Array.from({ length: count }, (_, at) => reserve(first + at)));
    if (reserved.every(Boolean)) return first;
  }
  throw new Error(`no ${count} consecutive ports are free from ${firstPort} to ${firstPort + portCount}`);
}

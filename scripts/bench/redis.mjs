// A Redis for the benches that compare with one.
import { missingProgram, redisSocket, startRedis as start } from '../../packages/limpet/dist/drill/compare/server.js';

/** A redis-server of its own that keeps nothing on disk, by its Unix socket; null: there is none on this machine. */
export async function startRedis() {
  if (missingProgram('redis-server') !== null) return null;
  const server = await start();
  return { pid: server.pid, port: server.port, url: `unix://${redisSocket(server)}`, stop: server.stop };
}

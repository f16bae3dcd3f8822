// A Redis for the benches that compare with one.
import { execFileSync } from 'node:child_process';
import { missingProgram, redisSocket, startRedis as start } from '../../packages/drill/dist/compare/server.js';

/** A redis-server of its own, by its Unix socket; null: there is none on this machine. Without `appendOnly`, it keeps nothing on disk. */
export async function startRedis({ appendOnly = false } = {}) {
  if (missingProgram('redis-server') !== null) return null;
  const server = await start();
  if (appendOnly) execFileSync('redis-cli', ['-e', '-s', redisSocket(server), 'config', 'set', 'appendonly', 'yes']);
  return { pid: server.pid, port: server.port, url: `unix://${redisSocket(server)}`, stop: server.stop };
}

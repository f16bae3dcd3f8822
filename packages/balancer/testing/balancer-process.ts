import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import type { TestCluster } from './harness.ts';

export const balancerEntry = fileURLToPath(new URL('../dist/balancer-main.js', import.meta.url));

/**
 * Starts the built entry as the supervisor spawns it: the bound socket as descriptor 3, detached, named in LIMPET_RUN. It is killed when the
 * test ends. `cluster`: prepared.
 */
export async function spawnBalancer(
  cluster: TestCluster,
  nodeArguments: readonly string[] = [],
  stdout: 'inherit' | number = 'inherit',
): Promise<{ readonly port: number; readonly child: ChildProcess }> {
  const bound = createServer();
  bound.listen(0, '127.0.0.1');
  await once(bound, 'listening');
  const { port } = bound.address() as AddressInfo;
  const { fd } = (bound as unknown as { readonly _handle: { readonly fd: number } })._handle;
  const run = { role: 'balancer', name: 'b1', incarnation: 1, sockets: cluster.folder };
  const child = spawn(process.execPath, [...nodeArguments, balancerEntry], {
    env: { ...process.env, LIMPET_RUN: JSON.stringify(run) },
    stdio: ['ignore', stdout, 'inherit', fd],
    detached: true,
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  await cluster.until('ready');
  bound.close();
  return { port, child };
}

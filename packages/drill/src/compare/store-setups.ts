import { LimpetError, parseStore, type Store } from '@limpet/core';
import { loadStores } from '@limpet/session';
import { type AppPlan, DrillCluster } from '../cluster.ts';
import { randomEndpoint } from '../endpoint.ts';
import { type AuxiliaryServer, missingProgram, startMemcached, startRedis } from './server.ts';
import type { BenchmarkSetup, RunningProcess, RunningSetup } from './setup.ts';

/** The app under `limpet start --store …`, with the server that the store needs. */
async function startWithStore(plan: AppPlan, store: string, server: AuxiliaryServer | null): Promise<RunningSetup> {
  const endpoint = randomEndpoint();
  const cluster = new DrillCluster({ ...plan, flags: [...plan.flags, '--store', store], endpoint });
  const stop = async (): Promise<void> => {
    await cluster.stop();
    await server?.stop();
  };
  try {
    await cluster.start();
  } catch (error) {
    await stop();
    throw error;
  }
  const beside: readonly RunningProcess[] = server === null ? [] : [{ role: 'store', pid: server.pid }];
  return {
    url: cluster.url,
    endpoint,
    async processes() {
      const { supervisor, balancers, nodes } = await cluster.status();
      const of = (role: RunningProcess['role'], all: readonly { readonly pid: number | null }[]) =>
        all.flatMap(({ pid }) => (pid === null ? [] : [{ role, pid }]));
      return [...of('balancer', balancers), ...of('nodes', nodes), ...of('supervisor', [supervisor]), ...beside];
    },
    async killNode(number) {
      const running = (await cluster.status()).nodes.flatMap(({ pid }) => pid ?? []);
      const pid = running[number % running.length];
      if (pid === undefined) return;
      process.kill(pid, 'SIGKILL');
      await cluster.settled([pid]);
    },
    stop,
  };
}

/** A store that needs no server. */
const ownStore = (plan: AppPlan, name: Extract<Store, string>, means: string): BenchmarkSetup => ({
  name,
  means,
  hasSessions: true,
  missing: null,
  start: () => startWithStore(plan, name, null),
});

/** One setup for each store, and one without sessions. */
export const storeSetups = async (plan: AppPlan): Promise<readonly BenchmarkSetup[]> => [
  {
    ...ownStore(plan, 'memory', 'Limpet without sessions: every request queries the data layer'),
    name: 'no session',
    hasSessions: false,
  },
  ownStore(plan, 'memory', 'Limpet, each session in the memory of one node'),
  ownStore(plan, 'buddy', 'Limpet, each session in the memory of its node and in the session log, the default'),
  ownStore(plan, 'sealed', "Limpet, each session encrypted in its user's cookie"),
  {
    name: 'redis',
    means: 'Limpet, each session in a Redis on the same machine, asked over TCP, and in the memory of its node',
    hasSessions: true,
    missing: missingProgram('redis-server') ?? (await missingClient()),
    start: async () => {
      const server = await startRedis();
      return await startWithStore(plan, `redis://127.0.0.1:${server.port}`, server);
    },
  },
  {
    name: 'memcached',
    means: 'Limpet, each session in a memcached on the same machine, and in the memory of its node',
    hasSessions: true,
    missing: missingProgram('memcached'),
    start: async () => {
      const server = await startMemcached();
      return await startWithStore(plan, `memcached://127.0.0.1:${server.port}`, server);
    },
  },
];

/** Returns the error that `limpet start --store redis://…` gives without a Redis client, or null. */
async function missingClient(): Promise<string | null> {
  const { assertStore } = await loadStores();
  try {
    assertStore(parseStore('redis://127.0.0.1') as Store);
    return null;
  } catch (error) {
    return error instanceof LimpetError ? error.message : String(error);
  }
}

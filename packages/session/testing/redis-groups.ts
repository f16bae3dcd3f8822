import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { reservePort } from './ports.ts';
import { startRedis, startServer, type TestServer } from './server.ts';

const run = promisify(execFile);
/** The master syncs a new replica without waiting for more replicas. */
const atOnce = ['--repl-diskless-sync-delay', '0'];

/** Several servers that stand for one repository. */
export interface RedisGroup {
  readonly url: string;
  readonly servers: readonly TestServer[];
  /** The server that has the key, or any master without one. */
  masterOf(key: string): Promise<TestServer>;
  replicaOf(master: TestServer): Promise<TestServer>;
  stop(): Promise<void>;
}

/** What `redis-cli` prints for a command to this server. */
export const ask = async ({ port }: TestServer, ...words: readonly string[]): Promise<string> =>
  (await run('redis-cli', ['-p', String(port), ...words])).stdout.trim();

const stopAll = async (servers: readonly TestServer[]): Promise<void> => {
  for (const server of servers) await server.stop();
};

/** Whether the replica soon has all that this master has now. A replica reports once a second, so under load it never seems level. */
export async function isReplicated(master: TestServer): Promise<boolean> {
  let wanted: number | undefined;
  for (const untilMs = performance.now() + 2_000; performance.now() < untilMs; await sleep(50)) {
    const replication = await ask(master, 'INFO', 'replication');
    wanted ??= Number(/master_repl_offset:(\d+)/.exec(replication)?.[1]);
    if (Number(/state=online,offset=(\d+)/.exec(replication)?.[1]) >= wanted) return true;
  }
  return false;
}

/** A replica that has not been sent everything cannot take its master's place. */
async function replicated(masters: readonly TestServer[]): Promise<void> {
  for (const master of masters) while (!(await isReplicated(master))) await sleep(50);
}

async function findReplica(servers: readonly TestServer[], { port }: TestServer): Promise<TestServer> {
  for (const server of servers) {
    if ((await ask(server, 'INFO', 'replication')).includes(`master_port:${port}\r`)) return server;
  }
  throw new Error(`no server of this group is a replica of the one on port ${port}`);
}

async function findMaster(servers: readonly TestServer[], port: number): Promise<TestServer> {
  const found = servers.find((server) => server.port === port);
  if (found === undefined) throw new Error(`no server of this group listens on port ${port}`);
  return found;
}

/** Three masters with a replica each. A master that is silent for a second is replaced. */
export async function startRedisCluster(): Promise<RedisGroup> {
  const servers: TestServer[] = [];
  // By default a replica gives up for good if its elections fail for 20 s, as they can on a busy machine.
  const failover = ['--cluster-node-timeout', '1000', '--cluster-replica-validity-factor', '0'];
  // The cluster bus defaults to the port plus 10,000, which can be in the ephemeral range.
  for (let count = 0; count < 6; count += 1) {
    const between = ['--cluster-port', String(await reservePort())];
    servers.push(await startRedis(['--cluster-enabled', 'yes', ...failover, ...between, ...atOnce]));
  }
  const addresses = servers.map(({ port }) => `127.0.0.1:${port}`);
  await run('redis-cli', ['--cluster', 'create', ...addresses, '--cluster-replicas', '1', '--cluster-yes']);
  await replicated(servers.slice(0, 3));
  // A new master answers CLUSTERDOWN for its first seconds.
  for (const server of servers)
    while (!(await ask(server, 'CLUSTER', 'INFO')).includes('cluster_state:ok')) await sleep(50);
  return {
    url: `redis://${addresses.join(',')}?cluster`,
    servers,
    async masterOf(key) {
      const [any] = servers;
      if (any === undefined) throw new Error('broken invariant: a cluster has servers');
      const slot = Number(await ask(any, 'CLUSTER', 'KEYSLOT', key));
      const nodes = (await ask(any, 'CLUSTER', 'NODES')).split('\n').map((line) => line.split(' '));
      const holds = ([, , , , , , , , ...ranges]: readonly string[]): boolean =>
        ranges.some((range) => {
          const [first = 0, last = first] = range.split('-').map(Number);
          return slot >= first && slot <= last;
        });
      const address = nodes.find(holds)?.[1] ?? '';
      return findMaster(servers, Number(/:(\d+)@/.exec(address)?.[1]));
    },
    replicaOf: (master) => findReplica(servers, master),
    stop: () => stopAll(servers),
  };
}

/** A master and a replica, and three Sentinels that replace a master that is silent for `downAfterMs`. */
export async function startRedisWithSentinels(downAfterMs = 500): Promise<RedisGroup> {
  const master = await startRedis(atOnce);
  const replica = await startRedis(['--replicaof', '127.0.0.1', String(master.port)]);
  await replicated([master]);
  const sentinels: TestServer[] = [];
  for (let count = 0; count < 3; count += 1) {
    sentinels.push(
      await startServer('redis-server', (port, folder) => {
        const file = join(folder, 'sentinel.conf');
        const lines = [
          `port ${port}`,
          'bind 127.0.0.1',
          `dir ${folder}`,
          `sentinel monitor shop 127.0.0.1 ${master.port} 2`,
          `sentinel down-after-milliseconds shop ${downAfterMs}`,
          'sentinel failover-timeout shop 3000',
        ];
        writeFileSync(file, `${lines.join('\n')}\n`);
        return [file, '--sentinel'];
      }),
    );
  }
  return {
    url: `redis://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join(',')}?sentinel=shop`,
    servers: [master, replica, ...sentinels],
    async masterOf() {
      const [any] = sentinels;
      if (any === undefined) throw new Error('broken invariant: there are sentinels');
      const [, port] = (await ask(any, 'SENTINEL', 'get-master-addr-by-name', 'shop')).split('\n');
      return findMaster([master, replica], Number(port));
    },
    replicaOf: (of) => findReplica([master, replica], of),
    stop: () => stopAll([...sentinels, replica, master]),
  };
}

import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  begin,
  openNode,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import { LivenessProbes, silentMs } from '../../../packages/session/src/repository/store-health.ts';
import type { RepositoryEngine } from '../../../packages/session/src/stores.ts';
import {
  ask,
  isReplicated,
  type RedisGroup,
  startRedisCluster,
  startRedisWithSentinels,
} from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, type TestServer } from '../../../packages/session/testing/server.ts';
import { isReached, isServed, openNodes } from './group-nodes.ts';
import { forTest } from './servers.ts';

/** Stops the clock of each probe short of `silentMs`, so that no connection is replaced for its silence until the result is called. */
function holdProbes(): () => Promise<void> {
  let isHeld = true;
  const { ask: askServer } = LivenessProbes.prototype;
  const probes = vi.spyOn(LivenessProbes.prototype, 'ask');
  onTestFinished(() => probes.mockRestore());
  probes.mockImplementation(function (this: LivenessProbes, server, question, ms, late) {
    let waitedMs = 0;
    return askServer.call(this, server, question, ms, () => {
      waitedMs += ms;
      if (!isHeld || waitedMs < silentMs) late();
    });
  });
  return async () => {
    // Without a call, the spy would hold nothing. The nodes may serve before their first probe.
    await until(() => probes.mock.calls.length > 0, 'a probe');
    isHeld = false;
  };
}

const beginAt = async (node: RepositoryEngine, group: RedisGroup, isAt: (master: TestServer) => boolean) => {
  for (;;) {
    const id = await begin(node, { n: 1 });
    const name = node.record(id)?.name ?? '';
    if (isAt(await group.masterOf(name))) return id;
  }
};

describe.skipIf(!hasProgram('redis-server'))('a node with several Redis servers', () => {
  test('starts while a master of a Cluster is dead, and serves its sessions once it has a successor', async () => {
    const group = await forTest(startRedisCluster());
    const [a] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const dead = await group.masterOf('any');
    const there = await beginAt(a, group, (master) => master !== dead);
    const away = await beginAt(a, group, (master) => master === dead);
    const replica = await group.replicaOf(dead);
    await until(() => isReplicated(dead), 'the replica to have everything');
    // Without its replica it has no successor, and the others are to go on alone.
    for (const server of group.servers) await ask(server, 'CONFIG', 'SET', 'cluster-require-full-coverage', 'no');
    replica.signal('SIGSTOP');
    dead.signal('SIGKILL');
    const start = async (): Promise<RepositoryEngine> => {
      const node = await forTest(openNode(group.url, { timeoutMs: 1_500 }));
      await until(() => isServed(node, there), 'a session of another master');
      return node;
    };
    // Several nodes, because the library picks a server at random. One that waits for the dead master would go on only after `silentMs`.
    const release = holdProbes();
    const [late] = await Promise.all([start(), ...Array.from({ length: 7 }, start)]);
    await release();
    await expect(read(late, away)).rejects.toThrow('does not respond');
    replica.signal('SIGCONT');
    await until(() => isServed(late, away), 'the successor');
    expect(await read(late, there)).toEqual({ n: 1 });
  });

  test('serves the sessions of a stopped master of a Cluster from its successor', async () => {
    const group = await forTest(startRedisCluster());
    const [a] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const still = await group.masterOf('any');
    const id = await beginAt(a, group, (master) => master === still);
    await until(() => isReplicated(still), 'the replica to have everything');
    still.signal('SIGSTOP');
    await until(async () => (await write(a, id, { n: 2 }).catch(() => null)) === 'safe', 'the successor');
    const late = await forTest(openNode(group.url));
    expect(await read(late, id)).toEqual({ n: 2 });
  });

  test('reports no error while Sentinels are well or one hangs, and keeps the master when all are dead', async () => {
    const group = await forTest(startRedisWithSentinels(60_000));
    const [, , first, ...others] = group.servers;
    // Only one node: making the clients of a second one would block this process while the first one's connect timeout runs.
    const a = await forTest(openNode(group.url));
    const id = await begin(a, { n: 0 });
    first?.signal('SIGSTOP');
    const late = await forTest(openNode(group.url));
    // Longer than a silent connection is kept.
    for (let n = 1; n <= 20; n += 1) {
      expect(await write(n % 2 === 0 ? a : late, id, { [n]: n })).toBe('safe');
      await sleep(silentMs / 16);
    }
    expect([a.errorCounters.lastError, late.errorCounters.lastError]).toEqual([undefined, undefined]);
    for (const sentinel of [first, ...others]) sentinel?.signal('SIGKILL');
    await until(() => /no Sentinel/.test(a.errorCounters.lastError?.text ?? ''), 'the error');
    await ask(group.servers[0] as TestServer, 'CLIENT', 'KILL', 'TYPE', 'normal');
    expect(await write(a, id, { n: 1 })).toBe('safe');
  });

  test('finds the next master although one Sentinel hangs', async () => {
    const group = await forTest(startRedisWithSentinels());
    const [a] = await openNodes(group);
    const id = await begin(a, { n: 1 });
    const [master, , hung, ...others] = group.servers as readonly [TestServer, TestServer, TestServer, ...TestServer[]];
    for (const sentinel of others)
      await until(
        async () => /num-other-sentinels\n2/.test(await ask(sentinel, 'SENTINEL', 'MASTER', 'shop')),
        'the Sentinels to meet',
      );
    hung.signal('SIGSTOP');
    master.signal('SIGKILL');
    await until(async () => (await write(a, id, { n: 2 }).catch(() => null)) === 'safe', 'the successor');
  });

  test('starts while the master of the Sentinels is dead, and serves once it has a successor', async () => {
    const group = await forTest(startRedisWithSentinels());
    const [a] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const id = await begin(a, { n: 1 });
    const dead = await group.masterOf('any');
    await until(() => isReplicated(dead), 'the replica to have everything');
    dead.signal('SIGKILL');
    const late = await forTest(openNode(group.url, { timeoutMs: 1_500 }));
    await until(() => isServed(late, id), 'the successor');
  });
});

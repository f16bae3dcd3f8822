import { setTimeout as sleep } from 'node:timers/promises';
import type { SessionId } from '@limpet/core';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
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

const isServed = (node: RepositoryEngine, id: SessionId, n = 1): Promise<boolean> =>
  read(node, id).then(
    (values) => (values as { n: number } | null)?.n === n,
    () => false,
  );

const isReached = (node: RepositoryEngine): Promise<boolean> =>
  begin(node, { n: 0 }).then(
    () => true,
    () => false,
  );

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

describe.skipIf(!hasProgram('redis-server'))('a node with several Redis servers', () => {
  const ends: (() => Promise<void>)[] = [];
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  const openNodes = async (group: RedisGroup): Promise<readonly [RepositoryEngine, RepositoryEngine]> => {
    const nodes = [await openNode(group.url), await openNode(group.url)] as const;
    for (const node of nodes) ends.push(() => node.stop());
    return nodes;
  };

  /** What each session is known to hold is compared after its master has died. */
  const outlive = async (group: RedisGroup): Promise<void> => {
    const [a, b] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const ids = await Promise.all(Array.from({ length: 30 }, () => begin(a, { n: 1 })));
    for (const id of ids) expect(await write(b, id, { n: 2 })).toBe('safe');
    for (const id of ids)
      await until(async () => ((await read(a, id)) as { n: number }).n === 2, 'the news of a write');
    const [first, second] = ids;
    if (first === undefined || second === undefined) throw new Error('broken invariant: there are sessions');
    // A new id for the same user: the old one ends in the same write, so both have to be on one master.
    const request = nextRequest();
    const renewed = b.create(b.mint(second), request);
    expect(await b.commit(renewed, request, inputOf({ n: 2 }, { bury: second }))).toEqual({ kind: 'safe' });
    b.close(renewed.id, request);
    ids[1] = renewed.id;
    await until(async () => (await read(a, second)) === null, 'the end of the old id');
    const master = await group.masterOf(a.record(first)?.name ?? '');
    // What a master has acknowledged and not sent on dies with it: here it has been sent.
    await until(() => isReplicated(master), 'the replica to have everything');
    master.signal('SIGKILL');
    await until(
      () =>
        write(b, first, { n: 3 }).then(
          (verdict) => verdict === 'safe',
          () => false,
        ),
      'another master',
    );
    await until(() => isServed(a, first, 3), 'the other node');
    for (const id of ids.slice(1)) await until(() => isServed(a, id, 2), 'a session');
  };

  test('sends writes and new ids to the right master of a Cluster, and loses nothing when one dies', async () => {
    const group = await startRedisCluster();
    ends.push(() => group.stop());
    await outlive(group);
  });

  const beginAt = async (node: RepositoryEngine, group: RedisGroup, isAt: (master: TestServer) => boolean) => {
    for (;;) {
      const id = await begin(node, { n: 1 });
      const name = node.record(id)?.name ?? '';
      if (isAt(await group.masterOf(name))) return id;
    }
  };

  test('starts while a master of a Cluster is dead, and serves its sessions once it has a successor', async () => {
    const group = await startRedisCluster();
    ends.push(() => group.stop());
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
      const node = await openNode(group.url, { timeoutMs: 1_500 });
      ends.push(() => node.stop());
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
    const group = await startRedisCluster();
    ends.push(() => group.stop());
    const [a] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const still = await group.masterOf('any');
    const id = await beginAt(a, group, (master) => master === still);
    await until(() => isReplicated(still), 'the replica to have everything');
    still.signal('SIGSTOP');
    await until(async () => (await write(a, id, { n: 2 }).catch(() => null)) === 'safe', 'the successor');
    const late = await openNode(group.url);
    ends.push(() => late.stop());
    expect(await read(late, id)).toEqual({ n: 2 });
  });

  test('finds the next master through Sentinel, and loses nothing', async () => {
    const group = await startRedisWithSentinels();
    ends.push(() => group.stop());
    await outlive(group);
  });

  test('reports no error while Sentinels are well or one hangs, and keeps the master when all are dead', async () => {
    const group = await startRedisWithSentinels(60_000);
    ends.push(() => group.stop());
    const [, , first, ...others] = group.servers;
    // Only one node: making the clients of a second one would block this process while the first one's connect timeout runs.
    const a = await openNode(group.url);
    ends.push(() => a.stop());
    const id = await begin(a, { n: 0 });
    first?.signal('SIGSTOP');
    const late = await openNode(group.url);
    ends.push(() => late.stop());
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
    const group = await startRedisWithSentinels();
    ends.push(() => group.stop());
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
    const group = await startRedisWithSentinels();
    ends.push(() => group.stop());
    const [a] = await openNodes(group);
    await until(() => isReached(a), 'the servers to be reached');
    const id = await begin(a, { n: 1 });
    const dead = await group.masterOf('any');
    await until(() => isReplicated(dead), 'the replica to have everything');
    dead.signal('SIGKILL');
    const late = await openNode(group.url, { timeoutMs: 1_500 });
    ends.push(() => late.stop());
    await until(() => isServed(late, id), 'the successor');
  });
});

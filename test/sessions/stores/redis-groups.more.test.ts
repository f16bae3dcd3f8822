import { describe, expect, test } from 'vitest';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import {
  isReplicated,
  type RedisGroup,
  startRedisCluster,
  startRedisWithSentinels,
} from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram } from '../../../packages/session/testing/server.ts';
import { isReached, isServed, openNodes } from './group-nodes.ts';
import { forTest } from './servers.ts';

describe.skipIf(!hasProgram('redis-server'))('a node with several Redis servers', () => {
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
    const group = await forTest(startRedisCluster());
    await outlive(group);
  });

  test('finds the next master through Sentinel, and loses nothing', async () => {
    const group = await forTest(startRedisWithSentinels());
    await outlive(group);
  });
});

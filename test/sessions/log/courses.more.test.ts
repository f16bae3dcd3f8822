import { setTimeout as sleep } from 'node:timers/promises';
import { type NodeId, nodeIdAt, primaryOf, type RequestId, type SessionId } from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { describe, expect, test } from 'vitest';
import { type LogMembers, rank } from './members.ts';
import { begin, changeOf, nextRequest, read, started, valuesOf } from './requests.ts';

const ring = [1, 2, 3, 4].map(nodeIdAt);
const below = (limit: number): number => Math.floor(Math.random() * limit);

/** What becomes of one attempt. A killed member says nothing more: then the attempt is over, too. */
async function attempt(members: LogMembers, id: SessionId, request: RequestId): Promise<boolean> {
  const home = primaryOf(rank, members.view, id);
  const member = home === null ? undefined : members.living.get(home);
  if (member === undefined) return false;
  const { engine } = member;
  const run = async (): Promise<boolean> => {
    const held = (await engine.open(id, request)) as SessionHandle;
    if (held.log.get(request)?.state === 'committed') return true;
    // Long enough for a view to come between.
    if (below(3) === 0) await sleep(below(12));
    if (members.living.get(home as NodeId) !== member) return false;
    // In one step with the change: another request of the session may have changed it meanwhile.
    const { n } = valuesOf(held) as { n: number };
    const { kind } = await engine.commit(held, request, changeOf({ n: n + 1 }));
    return kind === 'safe' || kind === 'duplicate';
  };
  const killed = async (): Promise<boolean> => {
    while (members.living.get(home as NodeId) === member) await sleep(5);
    return false;
  };
  try {
    return await Promise.race([run(), killed()]);
  } catch {
    return false;
  } finally {
    if (members.living.get(home as NodeId) === member) engine.close(id, request);
  }
}

/** Kills any number at once, starts those that are missing, drains and tells views late. */
async function disturb(members: LogMembers): Promise<void> {
  const { living } = members;
  const missing = ring.filter((id) => !living.has(id));
  const what = below(3);
  if (what === 0) for (const id of [...living.keys()].slice(below(living.size))) members.kill(id);
  else for (const id of missing.slice(0, 2)) members.start(id);
  const all = [...living.keys()];
  const leaver = what === 2 && all.length > 1 ? all[below(all.length)] : undefined;
  const early = [...living.values()].filter(() => below(4) > 0);
  const view = members.publish(
    all.filter((id) => id !== leaver),
    leaver === undefined ? [] : [leaver],
    early,
  );
  await sleep(below(15));
  for (const { engine } of living.values()) engine.enter(view);
}

describe('the session log under load', () => {
  test('counts every request once while members die, join, leave and get views late', async () => {
    const members = started(ring, { segmentBytesMin: 30_000 });
    const ids = await Promise.all(
      Array.from({ length: 24 }, (_, at) => begin(members, ring[at % 4] as NodeId, { n: 0 })),
    );
    const counts = new Map<SessionId, number>();
    let isOver = false;
    const loops = ids.flatMap((id) =>
      [1, 2].map(async () => {
        while (!isOver) {
          const request = nextRequest();
          while (!(await attempt(members, id, request))) await sleep(1);
          counts.set(id, (counts.get(id) ?? 0) + 1);
          await sleep(below(3));
        }
      }),
    );
    const counted = (): number => [...counts.values()].reduce((sum, count) => sum + count, 0);
    for (let blow = 0; blow < 30 || counted() <= 200; blow += 1) {
      await disturb(members);
      await sleep(below(60));
    }
    if (members.living.size === 0) members.publish([members.start(nodeIdAt(5)).member.id]);
    isOver = true;
    await Promise.all(loops);
    const found = await Promise.all(ids.map((id) => read(members, id)));
    expect(found).toEqual(ids.map((id) => ({ n: counts.get(id) })));
  });
});

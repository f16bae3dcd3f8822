import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodeIdAt } from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { begin, changeOf, engineOf, increment, nextRequest, read, started } from './requests.ts';

const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];

/** Two requests run on a session at n1. */
async function running() {
  const members = started([n1, n2]);
  const id = await begin(members, n1, { n: 1 });
  const [former, first, second] = [engineOf(members, n1), nextRequest(), nextRequest()];
  const held = (await former.open(id, first)) as SessionHandle;
  await former.open(id, second);
  const only = (node: typeof n1) => [...members.living.values()].filter(({ member }) => member.id === node);
  return { members, id, former, held, first, second, only };
}

describe('a handover', () => {
  test('shows a forwarded change in no response until it is confirmed', async () => {
    const { members, former, held, first, second, only } = await running();
    members.publish([n2], [n1], only(n1));
    const verdict = former.commit(held, first, changeOf({ n: 2 }));
    members.advance(5_000);
    expect(await verdict).toEqual({ kind: 'unknown', why: 'deadline' });
    expect(await former.safe(held, second)).toMatchObject({ kind: 'unknown' });
  });

  test.each([
    ['confirms it', { kind: 'safe' }],
    ['stays silent', { kind: 'unknown', why: 'deadline' }],
  ])('holds a read behind a forwarded change, and gives both one verdict if the new primary %s', async (_, verdict) => {
    const { members, former, held, first, second, only } = await running();
    const view = members.publish([n2], [n1], only(n1));
    const verdicts = [former.commit(held, first, changeOf({ n: 2 })), former.safe(held, second)];
    expect(verdicts[1]).toBeInstanceOf(Promise);
    if (verdict.kind === 'safe') engineOf(members, n2).enter(view);
    else members.advance(5_000);
    expect(await Promise.all(verdicts)).toEqual([verdict, verdict]);
  });

  test('commits a forwarded change at the next primary when the new one dies before it has read it', async () => {
    const { members, id, former, held, first, only } = await running();
    members.start(n3);
    members.publish([n2], [n1], only(n1));
    const verdict = former.commit(held, first, changeOf({ n: 2 }));
    members.kill(n2);
    members.publish([n3], [n1]);
    expect(await verdict).toEqual({ kind: 'safe' });
    members.advance(2_000);
    expect(await read(members, id)).toEqual({ n: 2 });
  });

  test('refuses a late change of an attribute that a request uses at the new primary', async () => {
    const { members, id, former, held, first } = await running();
    members.publish([n2], [n1]);
    members.advance(2_000);
    const there = (await engineOf(members, n2).open(id, nextRequest())) as SessionHandle;
    there.live = { isInUse: (name: string) => name === 'n' };
    expect(await former.commit(held, first, changeOf({ n: 2 }))).toMatchObject({ kind: 'unknown' });
    expect(await read(members, id)).toEqual({ n: 1 });
  });

  test.each([
    ['stays away', false],
    ['comes back', true],
  ])('merges late changes of other attributes when the session %s, and overwrites none', async (_, isBack) => {
    const { members, id, former, held, first, second } = await running();
    members.publish([n2], [n1]);
    members.advance(2_000);
    await increment(members, id);
    if (isBack) members.publish([n1, n2]);
    expect(await former.commit(held, first, changeOf({ other: 1 }))).toEqual({ kind: 'safe' });
    expect(await former.commit(held, second, changeOf({ other: 2 }))).toEqual({ kind: 'safe' });
    expect(await former.commit(held, second, changeOf({ n: 7 }))).toMatchObject({ kind: 'unknown' });
    expect(await read(members, id)).toEqual({ n: 2, other: 2 });
  });

  describe('of a session that leaves its worker again while a request from before its first move still runs', () => {
    async function movedTwice() {
      const { members, id, former, held, first } = await running();
      members.publish([n2], [n1]);
      members.advance(2_000);
      members.publish([n1, n2]);
      const click = nextRequest();
      const again = (await former.open(id, click)) as SessionHandle;
      members.publish([n2], [n1]);
      const commit = async (handle: SessionHandle, request: typeof click, change: Record<string, number>) => {
        const verdict = former.commit(handle, request, changeOf(change));
        members.advance(100);
        return (await verdict).kind;
      };
      return {
        earlier: (change: Record<string, number>) => commit(held, first, change),
        later: (change: Record<string, number>) => commit(again, click, change),
        stored: () => {
          members.advance(2_000);
          return read(members, id);
        },
      };
    }

    test('commits the changes of the requests of both times', async () => {
      const { earlier, later, stored } = await movedTwice();
      const verdicts = [await later({ n: 2 }), await earlier({ other: 1 }), await later({ n: 3 })];
      expect([verdicts, await stored()]).toEqual([['safe', 'safe', 'safe'], { n: 3, other: 1 }]);
    });

    test.each([
      ['earlier', 'later'],
      ['later', 'earlier'],
    ] as const)('keeps the change of the %s request, which the %s one has not seen', async (one, other) => {
      const moved = await movedTwice();
      const verdicts = [await moved[one]({ n: 2 }), await moved[other]({ n: 3 })];
      expect([verdicts, await moved.stored()]).toEqual([['safe', 'unknown'], { n: 2 }]);
    });
  });

  test('overwrites nothing after a merged change whose confirmation was lost', async () => {
    const { members, id, former, held, first, only } = await running();
    members.publish([n2], [n1]);
    members.advance(2_000);
    await increment(members, id);
    const [{ log }] = only(n2) as [ReturnType<typeof only>[number]];
    const write = log.write.bind(log);
    const lossy = vi.spyOn(log, 'write').mockImplementation((entries, ...rest) => {
      if (entries[0]?.kind !== 'note') return write(entries, ...rest);
      lossy.mockRestore();
      return true;
    });
    expect(await former.commit(held, first, changeOf({ other: 1 }))).toEqual({ kind: 'safe' });
    expect(await former.commit(held, first, changeOf({ n: 7 }))).toMatchObject({ kind: 'unknown' });
    expect(await read(members, id)).toEqual({ n: 2, other: 1 });
  });

  test('does not wait for requests that have ended while the session was back at their worker', async () => {
    const { members, id, former, first, second } = await running();
    members.publish([n2], [n1]);
    members.publish([n1, n2]);
    for (const request of [first, second]) former.close(id, request);
    members.publish([n2], [n1]);
    // While the clock stands still, no wait ends by its limit.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    onTestFinished(() => clock.mockRestore());
    expect(await read(members, id)).toEqual({ n: 1 });
  });

  test('repeats a forwarded change whose note was lost', async () => {
    const { members, former, held, first, only } = await running();
    members.publish([n2], [n1]);
    for (const { log } of only(n1)) vi.spyOn(log, 'write').mockReturnValueOnce(true);
    const verdict = former.commit(held, first, changeOf({ n: 2 }));
    members.advance(500);
    expect(await verdict).toEqual({ kind: 'safe' });
  });

  test('refuses a change that builds on one whose note was lost', async () => {
    const { members, former, held, first, second, only } = await running();
    members.publish([n2], [n1]);
    for (const { log } of only(n1)) vi.spyOn(log, 'write').mockReturnValueOnce(true);
    void former.commit(held, first, changeOf({ n: 2 }));
    expect(await former.commit(held, second, changeOf({ twice: 4 }))).toMatchObject({ kind: 'unknown' });
  });

  test('ends the old id for other requests at the former primary after a sign-in there', async () => {
    const { members, id, former, held, first, second } = await running();
    members.publish([n2], [n1]);
    void former.commit(former.create(former.mint(id), first), first, { ...changeOf({ n: 1 }), bury: id });
    expect(held.deleted).toBe(true);
    expect(await former.safe(held, second)).toEqual({ kind: 'safe' });
    expect(engineOf(members, n2).survey.record(id)?.deleted).toBe(true);
  });

  test('does not let an old request renew a session that has changed elsewhere and come back', async () => {
    const { members, id, former, first } = await running();
    members.publish([n2], [n1]);
    members.advance(2_000);
    await increment(members, id);
    members.publish([n1, n2]);
    await read(members, id);
    const verdict = former.commit(former.create(former.mint(id), first), first, { ...changeOf({ n: 1 }), bury: id });
    expect(await verdict).toMatchObject({ kind: 'unknown' });
    expect(await read(members, id)).toEqual({ n: 2 });
  });

  test('lets a session expire whose client left while its request waited', async () => {
    const { members, id, former, first, second } = await running();
    members.publish([n2], [n1]);
    const [home, request] = [engineOf(members, n2), nextRequest()];
    const opened = home.open(id, request);
    home.close(id, request);
    for (const each of [first, second]) former.close(id, each);
    await opened;
    members.advance(2 * members.idleMs);
    expect(await read(members, id)).toBeNull();
  });
});

describe('the log of a worker that was killed before it wrote its state', () => {
  test('is deleted by its successor', async () => {
    const members = started([]);
    members.start(n1);
    members.kill(n1);
    const folder = join(members.folder, 'n1.1');
    mkdirSync(folder);
    writeFileSync(join(folder, 'state'), '');
    members.start(n1);
    members.publish([n1]);
    await waitUntil(() => !existsSync(folder));
  });
});

import { nodeIdAt } from '@limpet/core';
import { encode } from '@limpet/session';
import { assert, describe, expect, test } from 'vitest';
import type { LogMembers } from './members.ts';
import { begin, changeOf, engineOf, nextRequest, read, started } from './requests.ts';

const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];
const ann = encode('user', 'ann');

/** Signs Ann and Bob in at each of three nodes; the result tells who is still signed in. */
async function signIn(members: LogMembers): Promise<() => Promise<unknown[]>> {
  const ids = await Promise.all(
    [n1, n2, n3].flatMap((node) => ['ann', 'bob'].map((user) => begin(members, node, { user }))),
  );
  return async () => (await Promise.all(ids.map((id) => read(members, id)))).filter((values) => values !== null);
}
const onlyBob = [n1, n2, n3].map(() => ({ user: 'bob' }));

describe('ending all sessions of a user', () => {
  test('reaches all three members', async () => {
    const members = started([n1, n2, n3]);
    const signedIn = await signIn(members);
    expect(await engineOf(members, n1).endAll('user', ann)).toBe(3);
    expect(await signedIn()).toEqual(onlyBob);
  });

  test('reaches the next primary when a member dies before it replies', async () => {
    const members = started([n1, n2, n3]);
    const signedIn = await signIn(members);
    const ending = engineOf(members, n1).endAll('user', ann);
    members.kill(n3);
    members.publish([n1, n2]);
    await ending;
    expect(await signedIn()).toEqual(onlyBob);
  });

  test('reaches a session that gets a new id while the search runs', async () => {
    const members = started([n1]);
    const ids = await Promise.all([1, 2].map(() => begin(members, n1, { user: 'ann' })));
    const engine = engineOf(members, n1);
    const ending = engine.endAll('user', ann);
    const old = ids.find((id) => engine.survey.record(id)?.deleted === false);
    assert(old !== undefined);
    const [id, request] = [engine.mint(old), nextRequest()];
    void engine.open(old, request);
    const input = { ...changeOf({ user: 'ann' }), bury: old };
    expect(engine.commit(engine.create(id, request), request, input)).toEqual({ kind: 'safe' });
    for (const one of [old, id]) engine.close(one, request);
    await ending;
    for (const one of [...ids, id]) expect(await read(members, one)).toBeNull();
  });

  test('fails at the deadline when a member hangs', async () => {
    const members = started([n1, n2], { deadlineMs: 200 });
    members.kill(n2);
    await expect(engineOf(members, n1).endAll('user', ann)).rejects.toMatchObject({ code: 'LIMPET_DEADLINE' });
  });

  test('fails at the deadline while a member is in an older view, and succeeds afterwards', async () => {
    const members = started([n1, n2, n3]);
    const signedIn = await signIn(members);
    const view = members.publish([n1, n2], [n3], [...members.living.values()].slice(0, 2));
    const ending = engineOf(members, n1).endAll('user', ann);
    members.advance(6_000);
    await expect(ending).rejects.toMatchObject({ code: 'LIMPET_DEADLINE' });
    engineOf(members, n3).enter(view);
    expect(await engineOf(members, n1).endAll('user', ann)).toBe(3);
    expect(await signedIn()).toEqual(onlyBob);
  });
});

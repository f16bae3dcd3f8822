import { LimpetError, nodeIdAt, primaryOf, type RequestId, type SessionId, sessionLimitsDefault } from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { describe, expect, test } from 'vitest';
import { waitUntil } from '../../support/wait-until.ts';
import { rank } from './members.ts';
import { begin, changeOf, engineOf, homeEngine, increment, nextRequest, read, started, valuesOf } from './requests.ts';

const [n1, n2, n3, n4] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3), nodeIdAt(4)];

describe('the session log', () => {
  test('keeps all sessions when any number of members is killed at once', async () => {
    const members = started([n1, n2, n3, n4]);
    const ids = await Promise.all(
      Array.from({ length: 80 }, (_, at) => begin(members, nodeIdAt(1 + (at % 4)), { n: at })),
    );
    for (const id of ids) await increment(members, id);
    for (const id of [n1, n2, n3]) members.kill(id);
    members.publish([n4]);
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(ids.map((_, at) => ({ n: at + 1 })));
  });

  test('gives new members all sessions after all were killed, and deletes the old logs', async () => {
    const members = started([n1, n2], { segmentBytesMin: 4_000 });
    const ids = await Promise.all(
      Array.from({ length: 60 }, (_, at) => begin(members, nodeIdAt(1 + (at % 2)), { n: at })),
    );
    for (const id of [n1, n2]) members.kill(id);
    members.publish([]);
    for (const id of [n1, n2, n3]) members.start(id);
    members.publish([n1, n2, n3]);
    const all = ids.map((_, at) => ({ n: at }));
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(all);
    await waitUntil(() => engineOf(members, n1).logs.length === 3, { what: 'the old logs are gone' });
    // Whoever comes now finds everything in the logs that there are.
    for (const id of [n1, n2, n3]) members.kill(id);
    members.start(n4);
    members.publish([n4]);
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(all);
  });

  test('serves each session at its new primary after a join and a drain', async () => {
    const members = started([n1, n2]);
    const ids = await Promise.all(
      Array.from({ length: 60 }, (_, at) => begin(members, nodeIdAt(1 + (at % 2)), { n: at })),
    );
    members.start(n3);
    members.publish([n1, n2, n3]);
    await Promise.all(ids.map((id) => increment(members, id)));
    const view = members.publish([n2, n3], [n1]);
    await Promise.all(ids.map((id) => increment(members, id)));
    await waitUntil(() => [...members.living.values()].every(({ done }) => done === view), {
      what: 'who leaves may end',
    });
    members.kill(n1);
    members.publish([n2, n3]);
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(ids.map((_, at) => ({ n: at + 2 })));
  });

  test('lets nobody else serve a session until its primary has seen the view that takes it', async () => {
    const members = started([n1, n2]);
    const ids = await Promise.all(Array.from({ length: 45 }, (_, at) => begin(members, n1, { n: at })));
    const fresh = members.start(n3);
    const view = members.publish(
      [n1, n2, n3],
      [],
      [fresh, ...members.living.values()].filter(({ member }) => member.id !== n1),
    );
    const moved = ids.find((id) => primaryOf(rank, view, id) === n3) as SessionId;
    await expect(fresh.engine.open(moved, nextRequest(), 300)).rejects.toMatchObject({ code: 'LIMPET_DEADLINE' });
    engineOf(members, n1).enter(view);
    expect(await read(members, moved)).toEqual({ n: ids.indexOf(moved) });
    await expect(Promise.resolve(engineOf(members, n1).open(moved, nextRequest()))).rejects.toBeInstanceOf(LimpetError);
  });

  test('commits the changes of a running request at the new primary, before those of others', async () => {
    const members = started([n1, n2]);
    const ids = await Promise.all(Array.from({ length: 20 }, () => begin(members, n1, { n: 1 })));
    const engine = engineOf(members, n1);
    const requests = ids.map(() => nextRequest());
    const held = await Promise.all(ids.map((id, at) => engine.open(id, requests[at] as RequestId)));
    members.publish([n2], [n1]);
    const later = ids.map((id) => increment(members, id));
    const verdicts = ids.map(async (id, at) => {
      const [session, request] = [held[at] as SessionHandle, requests[at] as RequestId];
      const first = await engine.commit(session, request, changeOf({ n: 10 }));
      const second = await engine.commit(session, request, changeOf({ n: 20 }));
      const shown = await engine.safe(session, request);
      engine.close(id, request);
      return [first.kind, second.kind, shown.kind];
    });
    expect(await Promise.all(verdicts)).toEqual(ids.map(() => ['safe', 'safe', 'safe']));
    expect((await Promise.all(later)).every(({ kind }) => kind === 'safe')).toBe(true);
    expect(await Promise.all(ids.map((id) => read(members, id)))).toEqual(ids.map(() => ({ n: 21 })));
  });

  test('does not apply a forwarded change twice when its member dies and the request is retried', async () => {
    const members = started([n1, n2]);
    const [id, request] = [await begin(members, n1, { n: 1 }), nextRequest()];
    const engine = engineOf(members, n1);
    const held = (await engine.open(id, request)) as SessionHandle;
    members.publish([n2], [n1]);
    void engine.commit(held, request, { ...changeOf({ n: 2 }), answer: Buffer.from([7]) });
    members.kill(n1);
    members.publish([n2]);
    const again = await homeEngine(members, id).open(id, request);
    expect(valuesOf(again)).toEqual({ n: 2 });
    expect((again as SessionHandle).log.get(request)?.response).toEqual(Buffer.from([7]));
    expect(await increment(members, id, request)).toMatchObject({ kind: 'duplicate' });
  });

  test('gives a session that begins at a leaving member to a member that stays', async () => {
    const members = started([n1, n2]);
    members.publish([n2], [n1]);
    const id = await begin(members, n1, { n: 5 });
    expect(await read(members, id)).toEqual({ n: 5 });
  });

  test('does not end a session early that was used at a primary that died', async () => {
    const members = started([n1, n2]);
    const id = await begin(members, n1, { n: 1 });
    members.advance(members.idleMs * 0.8);
    expect(await read(members, id)).toEqual({ n: 1 });
    members.kill(n1);
    members.publish([n2]);
    members.advance(members.idleMs * 0.8);
    expect(await read(members, id)).toEqual({ n: 1 });
    members.advance(members.idleMs * 1.1);
    expect(await read(members, id)).toBeNull();
  });

  test('lists the sessions of a member, each with its buddy', async () => {
    const members = started([n1, n2, n3]);
    const ids = await Promise.all(
      Array.from({ length: 30 }, (_, at) => begin(members, nodeIdAt(1 + (at % 3)), { n: at })),
    );
    members.kill(n3);
    const view = members.publish([n1, n2]);
    await Promise.all(ids.map((id) => read(members, id)));
    for (const [node, other] of [
      [n1, n2],
      [n2, n1],
    ] as const) {
      const engine = engineOf(members, node);
      const found = [...engine.survey.ids()].filter((id) => id !== null);
      expect(found.sort()).toEqual(ids.filter((id) => primaryOf(rank, view, id) === node).sort());
      expect(found.map((id) => engine.survey.buddiesOf(id))).toEqual(found.map(() => [other]));
    }
  });

  test('keeps a session whose request outlasts the idle limit, also after a death', async () => {
    const members = started([n1, n2]);
    const [id, request] = [await begin(members, n1, { n: 1, kept: 'all the time' }), nextRequest()];
    const engine = engineOf(members, n1);
    const held = (await engine.open(id, request)) as SessionHandle;
    for (let passed = 0; passed < 5; passed += 1) {
      members.advance(members.idleMs * 0.6);
      // A turn in which the uses are written, and one in which the other member reads them.
      await new Promise((resolve) => setTimeout(resolve, 200));
    }
    expect(await engine.commit(held, request, changeOf({ n: 2 }))).toEqual({ kind: 'safe' });
    members.kill(n1);
    members.publish([n2]);
    expect(await read(members, id)).toEqual({ n: 2, kept: 'all the time' });
  });

  test('keeps a session that is in use through a death, and ends it at its absolute limit', async () => {
    const members = started([n1, n2]);
    const id = await begin(members, n1, { n: 0 });
    const stepMs = members.idleMs * 0.4;
    const uses = Math.floor(members.absoluteMs / stepMs);
    for (let use = 1; use <= uses; use += 1) {
      members.advance(stepMs);
      const [engine, request] = [homeEngine(members, id), nextRequest()];
      const held = await engine.open(id, request);
      expect(held, `use ${use}`).not.toBeNull();
      engine.touch(held as SessionHandle);
      engine.close(id, request);
      if (use !== uses / 2) continue;
      members.kill(n1);
      members.publish([n2]);
    }
    members.advance(stepMs);
    expect(await read(members, id)).toBeNull();
  });

  test('refuses new sessions at the limit of a member, and counts them', async () => {
    const members = started([n1], { limits: { ...sessionLimitsDefault, nodeSessions: 2 } });
    const [id] = [await begin(members, n1, { n: 1 }), await begin(members, n1, { n: 1 })];
    await expect(begin(members, n1, { n: 1 })).rejects.toThrow('full');
    expect(engineOf(members, n1).work.refused).toBe(1);
    expect(await increment(members, id)).toEqual({ kind: 'safe' });
  });
});

import type { Member, View } from '@limpet/core';
import { createRank, formatSessionId, type NodeId, nodeIdAt, sipKey } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { findSession, findSessions } from './find-session.ts';
import { decideRoute, openTo, planRoutes, type RoutingTable } from './route.ts';

const [n1, n2, n3, n4] = [1, 2, 3, 4].map(nodeIdAt) as [NodeId, NodeId, NodeId, NodeId];
const rank = createRank(sipKey(new Uint8Array(16).fill(9)));
const macKey = sipKey(new Uint8Array(16).fill(7));
const newId = (seed: number) =>
  formatSessionId(
    { versionSlot: 0, placement: Uint8Array.of(seed, seed * 7, 3, 4, 5), random: new Uint8Array(16).fill(seed) },
    macKey,
  );

const tableOf = (parts: Partial<View> = {}): RoutingTable => {
  const members: Record<string, Member> = {};
  for (const id of [n1, n2, n3, n4]) members[id] = { id, incarnation: 1 };
  const view: View = {
    term: 1,
    number: 1,
    ring: [n1, n2, n3],
    leaving: [],
    members,
    copies: 2,
    keyId: 1,
    hashVersion: 1,
    ...parts,
  };
  return planRoutes(view, rank);
};
const nodeOf = (route: ReturnType<typeof decideRoute>) => (route.kind === 'member' ? route.member.id : null);
const idle = () => 0;

describe('route', () => {
  test('sends a session to the first node of its ranking, whatever the load', () => {
    const table = tableOf();
    for (let seed = 0; seed < 50; seed++) {
      const id = newId(seed);
      const busy = (member: Member) => (member.id === n1 ? 100 : 0);
      expect(nodeOf(decideRoute(table, id, busy, [0.9, 0.9]))).toBe(rank(id, table.view.ring)[0]);
    }
  });

  test('never sends a session to a leaving member', () => {
    const table = tableOf({ ring: [n1, n2], leaving: [n3] });
    for (let seed = 0; seed < 50; seed++) {
      expect([n1, n2]).toContain(nodeOf(decideRoute(table, newId(seed), idle, [0, 0])));
    }
  });

  test('sends a request without a session to the less busy of two members', () => {
    const load = new Map([
      [n1, 5],
      [n2, 1],
      [n3, 3],
    ]);
    const table = tableOf();
    const pick = (a: number, b: number) =>
      nodeOf(decideRoute(table, null, (member) => load.get(member.id) ?? 0, [a, b]));
    expect(pick(0, 0)).toBe(n2);
    expect(pick(0, 0.9)).toBe(n3);
    expect(pick(0.4, 0.9)).toBe(n2);
    expect(pick(0.999, 0.999)).toBe(n2);
  });

  test('picks each member about equally often under equal load', () => {
    const table = tableOf();
    const picks = new Map<NodeId | null, number>();
    for (let a = 0; a < 30; a++) {
      for (let b = 0; b < 30; b++) {
        const node = nodeOf(decideRoute(table, null, idle, [a / 30, b / 30]));
        picks.set(node, (picks.get(node) ?? 0) + 1);
      }
    }
    expect([...picks.values()]).toEqual([300, 300, 300]);
  });

  test('picks only members that stay during a drain', () => {
    const table = tableOf({ ring: [n1, n2], leaving: [n3] });
    for (let at = 0; at < 20; at++) expect(nodeOf(decideRoute(table, null, idle, [at / 20, 0.5]))).not.toBe(n3);
  });

  test('avoids a member that has just failed while there is another', () => {
    for (let at = 0; at < 20; at++)
      expect(nodeOf(decideRoute(tableOf(), null, idle, [at / 20, at / 20], { versionSlot: null, avoid: n2 }))).not.toBe(
        n2,
      );
    expect(nodeOf(decideRoute(tableOf({ ring: [n2] }), null, idle, [0, 0], { versionSlot: null, avoid: n2 }))).toBe(n2);
  });

  test('gives a suspect member its own sessions but no new users', () => {
    const view = tableOf().view;
    const table = planRoutes(view, rank, ({ id, incarnation }) => id === n2 && incarnation === 1);
    for (let at = 0; at < 20; at++) expect(nodeOf(decideRoute(table, null, idle, [at / 20, 0.5]))).not.toBe(n2);
    for (let seed = 0; seed < 50; seed++) {
      expect(decideRoute(table, newId(seed), idle, [0, 0])).toEqual(decideRoute(tableOf(), newId(seed), idle, [0, 0]));
    }
  });

  test('picks any member when all are suspect', () => {
    expect(
      openTo(
        planRoutes(tableOf().view, rank, () => true),
        null,
      ),
    ).toEqual([n1, n2, n3]);
  });

  test('finds no route in an empty ring', () => {
    expect(decideRoute(tableOf({ ring: [] }), null, idle, [0, 0]).kind).toBe('none');
    expect(decideRoute(tableOf({ ring: [] }), newId(1), idle, [0, 0]).kind).toBe('none');
  });
});

describe('finding the session', () => {
  const names = { cookieName: 'JSESSIONID', headerName: 'x-session', macKeys: [macKey] };
  const good = newId(1);
  const other = newId(2);
  test('prefers the header to the first cookie that verifies, and ignores a forged id', () => {
    expect(findSession(undefined, undefined, names)).toBeNull();
    expect(findSession(undefined, `a=1; JSESSIONID=${good}; JSESSIONID=${other}`, names)).toBe(good);
    expect(findSession(undefined, `JSESSIONID=forged; JSESSIONID=${other}`, names)).toBe(other);
    expect(findSession(other, `JSESSIONID=${good}`, names)).toBe(other);
    expect(findSession('forged', `JSESSIONID=${good}`, names)).toBe(good);
    expect(findSession(undefined, `jsessionid=${good}; XJSESSIONID=${good}`, names)).toBeNull();
    expect(
      findSession(undefined, `JSESSIONID=${good.slice(0, -1)}${good.endsWith('A') ? 'B' : 'A'}`, names),
    ).toBeNull();
  });

  test("finds a signed id under any cookie name, after those of the cluster's cookie", () => {
    const signature = 'A'.repeat(43);
    expect(findSession(undefined, `_ga=GA1.2.3; connect.sid=s%3A${good}.${signature}`, names)).toBe(good);
    expect(findSession(undefined, `id=app%3A${good}.${signature}${signature}`, names)).toBe(good);
    expect(findSessions(undefined, `a=${other}.${signature}; JSESSIONID=${good}`, names)).toEqual([good, other]);
    expect(findSession(undefined, `connect.sid=s%3A${good.slice(0, -2)}__.${signature}`, names)).toBeNull();
  });

  test('finds an id that express-session or @fastify/session has signed', () => {
    const signature = 'A'.repeat(43);
    expect(findSession(undefined, `JSESSIONID=s%3A${good}.${signature}`, names)).toBe(good);
    expect(findSession(undefined, `JSESSIONID=${good}.${signature}; JSESSIONID=${other}`, names)).toBe(good);
    const forged = good.slice(0, -1) + (good.endsWith('A') ? 'B' : 'A');
    expect(findSession(undefined, `JSESSIONID=s%3A${forged}.${signature}`, names)).toBeNull();
    // In a header the id stands alone: no session layer signs there.
    expect(findSession(`s:${good}.${signature}`, undefined, names)).toBeNull();
  });
});

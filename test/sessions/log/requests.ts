import { type NodeId, primaryOf, type RequestId, type SessionId } from '@limpet/core';
import { decode, encode, type SessionHandle, type Verdict } from '@limpet/session';
import { onTestFinished } from 'vitest';
import { LogMembers, type MembersOptions, rank } from './members.ts';

let drawn = 0;
export const nextRequest = (): RequestId => {
  drawn += 1;
  return drawn.toString(16).padStart(32, '0') as RequestId;
};

export function started(ring: readonly NodeId[], options?: MembersOptions): LogMembers {
  const members = new LogMembers(options);
  onTestFinished(() => members.stop());
  for (const id of ring) members.start(id);
  members.publish(ring);
  return members;
}

export const engineOf = (members: LogMembers, id: NodeId) => {
  const member = members.living.get(id);
  if (member === undefined) throw new Error(`${id} has ended`);
  return member.engine;
};
export const homeEngine = (members: LogMembers, id: SessionId) =>
  engineOf(members, primaryOf(rank, members.view, id) as NodeId);

export const changeOf = (values: Readonly<Record<string, unknown>>) => ({
  change: { set: new Map(Object.entries(values).map(([name, value]) => [name, encode(name, value)])), remove: [] },
  destroy: false,
  carries: [],
  answer: null,
  keyed: null,
  bury: null,
});

export async function begin(
  members: LogMembers,
  at: NodeId,
  values: Readonly<Record<string, unknown>>,
): Promise<SessionId> {
  const [engine, request] = [engineOf(members, at), nextRequest()];
  const held = engine.create(engine.mint(null), request);
  const verdict = await engine.commit(held, request, changeOf(values));
  if (verdict.kind !== 'safe') throw new Error(`a session was not begun: ${verdict.kind}`);
  engine.close(held.id, request);
  return held.id;
}

export const valuesOf = (held: SessionHandle | null) =>
  held === null ? null : Object.fromEntries([...held.attributes].map(([name, bytes]) => [name, decode(bytes)]));

/** What its home has of the session. */
export async function read(members: LogMembers, id: SessionId): Promise<unknown> {
  const [engine, request] = [homeEngine(members, id), nextRequest()];
  const held = await engine.open(id, request);
  engine.close(id, request);
  return valuesOf(held);
}

/** One more, by a request of its own. */
export async function increment(members: LogMembers, id: SessionId, request = nextRequest()): Promise<Verdict> {
  const engine = homeEngine(members, id);
  const held = await engine.open(id, request);
  if (held === null) throw new Error('the session is gone');
  const { n } = valuesOf(held) as { n: number };
  const verdict = await engine.commit(held, request, changeOf({ n: n + 1 }));
  engine.close(id, request);
  return verdict;
}

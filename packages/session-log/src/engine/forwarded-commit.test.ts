import { randomBytes } from 'node:crypto';
import { type CommitInput, emptyInput, type RequestId, type SessionId } from '@limpet/core';
import type { SessionHandle } from '@limpet/session';
import { describe, expect, test } from 'vitest';
import { handoverMs } from './handovers.ts';
import { type EngineWorker, ring, startWorkers, view } from './workers.test-suite.ts';

const newRequest = (): RequestId => randomBytes(16).toString('hex') as RequestId;

const setting = (name: string, value: number): CommitInput => ({
  ...emptyInput,
  change: { set: new Map([[name, Uint8Array.of(value)]]), remove: [] },
});

/** Makes one request at the primary, and returns the attributes that it leaves. */
function visit(
  { engine }: EngineWorker,
  id: SessionId,
  input?: CommitInput,
): Record<string, number | undefined> | null {
  const request = newRequest();
  const handle = engine.open(id, request) as SessionHandle | null;
  if (handle !== null && input !== undefined) expect(engine.commit(handle, request, input)).toEqual({ kind: 'safe' });
  engine.close(id, request);
  return handle && Object.fromEntries([...handle.attributes].map(([name, bytes]) => [name, bytes[0]]));
}

/** Moves a session while a request runs on it, and lets so much time pass that the new primary no longer waits for that request. */
function moveUnderRequest() {
  const [former, primary] = startWorkers();
  const takeTurns = (afterMs?: number): void => {
    for (const worker of [former, primary, former]) worker.turn(afterMs);
  };
  const { id } = former.request(null, 1);
  const request = newRequest();
  const handle = former.engine.open(id, request) as SessionHandle;
  for (const { engine } of [former, primary]) engine.enter({ ...view, number: 2, ring: [ring[1]], leaving: [ring[0]] });
  takeTurns();
  takeTurns(handoverMs);
  const commitLate = async (input: CommitInput, session = handle): Promise<string> => {
    const verdict = former.engine.commit(session, request, input);
    takeTurns();
    const { kind } = await verdict;
    for (const used of new Set([id, session.id])) former.engine.close(used, request);
    takeTurns();
    return kind;
  };
  return { former, primary, id, request, commitLate };
}

describe('a late change from the former primary', () => {
  test('is merged with a change of another attribute', async () => {
    const { primary, id, commitLate } = moveUnderRequest();
    visit(primary, id, setting('theme', 1));
    expect(await commitLate(setting('cart', 2))).toBe('safe');
    expect(visit(primary, id)).toEqual({ value: 0, theme: 1, cart: 2 });
  });

  test('does not overwrite a change of the same attribute, and is not acknowledged', async () => {
    const { primary, id, commitLate } = moveUnderRequest();
    visit(primary, id, setting('cart', 1));
    expect(await commitLate(setting('cart', 2))).toBe('unknown');
    expect(visit(primary, id)).toEqual({ value: 0, cart: 1 });
  });

  test('does not undo a sign-out', async () => {
    const { primary, id, commitLate } = moveUnderRequest();
    visit(primary, id, { ...emptyInput, destroy: true });
    expect(await commitLate(setting('cart', 2))).toBe('gone');
    expect(visit(primary, id)).toBeNull();
  });

  test('does not give a new id to a session that has changed since', async () => {
    const { former, primary, id, request, commitLate } = moveUnderRequest();
    visit(primary, id, setting('cart', 1));
    const successor = former.engine.create(former.engine.mint(id), request);
    expect(await commitLate({ ...setting('user', 7), bury: id }, successor)).toBe('unknown');
    expect([visit(primary, id), visit(primary, successor.id)]).toEqual([{ value: 0, cart: 1 }, null]);
  });
});

import { isDeepStrictEqual } from 'node:util';
import type { Encoded, SessionId } from '@limpet/core';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { SessionHandle } from '../engine/engine.ts';
import { nextRequest } from '../engine/engine-compliance.test-suite.ts';
import { Harness, type UntypedSession } from './request-harness.test-suite.ts';

/** One user's requests, one after the other, against plain objects that are cloned where a session would be copied. */
type Action =
  | { readonly kind: 'set' | 'change' | 'update' | 'fail'; readonly name: string; readonly value: unknown }
  | { readonly kind: 'delete'; readonly name: string }
  | { readonly kind: 'save' | 'rollback' | 'reload' | 'end' | 'failover' };

const name = fc.constantFrom('a', 'b', 'c');
const value = fc.anything({
  maxDepth: 3,
  withBigInt: true,
  withDate: true,
  withMap: true,
  withSet: true,
  withTypedArray: true,
  withSparseArray: true,
});
const action: fc.Arbitrary<Action> = fc.oneof(
  fc.record({ kind: fc.constantFrom('set', 'change', 'update', 'fail'), name, value }),
  fc.record({ kind: fc.constant('delete'), name }),
  fc.record({ kind: fc.constantFrom('save', 'rollback', 'reload', 'end', 'failover') }),
);

/** Mutates the attribute in place, if its value is mutable. */
function change(session: Record<string, unknown>, name: string, value: unknown): void {
  const there = session[name];
  if (there instanceof Map) there.set('changed', value);
  else if (there instanceof Set) there.add(value);
  else if (there instanceof Date) there.setTime(0);
  else if (Array.isArray(there)) there.push(value);
  else if (typeof there === 'object' && there !== null && Object.getPrototypeOf(there) === Object.prototype)
    Reflect.defineProperty(there, 'changed', { value, writable: true, enumerable: true, configurable: true });
}

/** Continues the session on another node, from the committed bytes only. */
function failover(harness: Harness, id: SessionId): [Harness, SessionId] {
  const request = nextRequest();
  const bytes = structuredClone(
    (harness.engine.open(id, request) as SessionHandle | null)?.attributes as Map<string, Encoded>,
  );
  const next = new Harness();
  const held = next.engine.create(next.engine.mint(null), request);
  const whole = {
    change: { set: bytes, remove: [] },
    destroy: false,
    carries: [],
    answer: null,
    keyed: null,
    bury: null,
  };
  expect(next.engine.commit(held, request, whole)).toEqual({ kind: 'safe' });
  next.engine.close(held.id, request);
  return [next, held.id];
}

test('reads what was written after any sequence of writes, failed updates, reloads, requests and failovers', async () => {
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 14 }), (actions) => {
      let harness = new Harness();
      let id = harness.make({ always: 1 });
      let running = harness.begin(id);
      let now: Record<string, unknown> = { always: 1 };
      let saved = structuredClone(now);
      const next = (): void => {
        expect(running.finish()).toBe('safe');
        saved = structuredClone(now);
      };
      for (const one of actions) {
        const session: UntypedSession = running.session;
        switch (one.kind) {
          case 'set':
            session[one.name] = structuredClone(one.value);
            now[one.name] = structuredClone(one.value);
            break;
          case 'change':
            change(session, one.name, structuredClone(one.value));
            change(now, one.name, structuredClone(one.value));
            break;
          case 'update':
            session.update((draft) => change(draft as Record<string, unknown>, one.name, structuredClone(one.value)));
            change(now, one.name, structuredClone(one.value));
            break;
          case 'fail':
            expect(() =>
              session.update((draft) => {
                change(draft as Record<string, unknown>, one.name, structuredClone(one.value));
                Object.assign(draft, { a: 'wrong' });
                throw new RangeError('on purpose');
              }),
            ).toThrow(RangeError);
            break;
          case 'delete':
            delete session[one.name];
            delete now[one.name];
            break;
          case 'save':
            void session.save();
            saved = structuredClone(now);
            break;
          case 'rollback':
          case 'reload':
            void session[one.kind]();
            now = structuredClone(saved);
            break;
          case 'end':
            next();
            running = harness.begin(id);
            break;
          case 'failover':
            next();
            [harness, id] = failover(harness, id);
            running = harness.begin(id);
        }
        const seen = { ...running.session };
        expect(isDeepStrictEqual(seen, now) || [seen, now], one.kind).toBe(true);
      }
      next();
      expect(isDeepStrictEqual(harness.committed(id), saved)).toBe(true);
    }),
    { numRuns: 1_000 },
  );
});

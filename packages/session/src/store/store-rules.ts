import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Encoded, SessionId } from '@limpet/core';
import type { Engine, SessionHandle, Verdict } from '../engine/engine.ts';
import type { IdleRule } from './expiry.ts';
import type { StoredSession } from './stored-session.ts';
import type { ValueFormat } from './values.ts';

type Attributes = ReadonlyMap<string, Encoded>;

/** All that differs between the stores: the one of `limpet()`, and those that stand in for a memory store. */
export interface StoreRules {
  readonly engine: () => Engine;
  /** Limpet's id for a key of the app; null if there can be no such session. */
  readonly idOf: (sid: string) => SessionId | null;
  readonly values: ValueFormat;
  /** Whether readers of a session get the same objects. */
  readonly sharesObjects: boolean;
  /** Runs a callback: in the next turn, or at once. */
  readonly defer: (callback: () => void) => void;
  /** Whether the session belongs to this store. `request` has presented its cookie, or is null. */
  readonly owns: (attributes: Attributes, request: IncomingMessage | null) => boolean;
  /** The hidden attributes that a write must set, or remove (null), so that `owns` recognises the session. */
  readonly labels: (
    session: SessionHandle,
    sid: string,
    request: IncomingMessage | null,
  ) => readonly (readonly [name: string, value: Encoded | null])[];
  /** The lifetime that the store gives a session. If absent, sessions end when their cookie expires. */
  readonly lifeOf?: ((session: StoredSession, sid: string) => number | null) | undefined;
  readonly idle: IdleRule;
  /** Whether `set` creates a session under a key that the store has not just generated. */
  readonly createsAnyKey: boolean;
  /** The result of a change to a session that has ended since it was read. With `safe` it counts as made just before the end. */
  readonly afterEnd: Verdict;
  /** The name of the session cookie, if this response must be kept out of shared caches when it sets that cookie. */
  readonly privateCookie: (response: ServerResponse) => string | undefined;
}

import { type Encoded, LimpetError, type RequestId, type SessionId } from '@limpet/core';
import { decode, encode } from '../codec/codec.ts';
import type { Engine, SessionHandle } from '../engine/engine.ts';

/** In which form an app keeps what is in its sessions. One for the whole app, however its sessions come to it. */
export interface SchemaOptions {
  /**
   * A whole number from 1, the default. Raise it when an older version of the app could not use what this one writes: that version is then
   * not given the sessions that this one has changed.
   */
  readonly schema?: number;
  /** The other schemas whose sessions this version can use. All lower ones unless said otherwise. */
  readonly reads?: readonly number[];
}

/**
 * The attribute with the highest schema that has changed the session; absent: 1. As an attribute it is in every log, repository
 * and sealed cookie, in the same version as what it speaks of. Apps do not see it.
 */
export const schemaAttribute = '$schema';

let own: SchemaOptions | null = null;

/** Throws LIMPET_SESSION_OPTION when the app has said something else before. */
export function declareSchema(options: SchemaOptions): void {
  const { schema, reads } = options;
  if (schema === undefined && reads === undefined) return;
  if (own !== null && (own.schema !== schema || String(own.reads) !== String(reads)))
    throw new LimpetError('LIMPET_SESSION_OPTION', {
      problems: 'schema, reads: are for the whole app, and it has said others before',
    });
  own = options;
}

function schemaOf({ attributes }: SessionHandle): number {
  const stored = attributes.get(schemaAttribute);
  return stored === undefined ? 1 : (decode(stored) as number);
}

function canRead(schema: number): boolean {
  const { schema: current = 1, reads } = own ?? {};
  return schema === current || (reads?.includes(schema) ?? schema < current);
}

/** `engine.open` for the app. Rejects with LIMPET_SESSION_SCHEMA as well: this version of the app cannot read the session. */
export function openReadable(
  engine: Engine,
  id: SessionId,
  request: RequestId,
  waitMs?: number,
): ReturnType<Engine['open']> {
  const opened = engine.open(id, request, waitMs);
  if (opened instanceof Promise) return opened.then((held) => ifReadable(engine, held, request));
  return ifReadable(engine, opened, request);
}

function ifReadable(
  engine: Engine,
  held: SessionHandle | null,
  request: RequestId,
): SessionHandle | null | Promise<never> {
  if (held === null || canRead(schemaOf(held))) return held;
  // The user is active: the session must still exist when a version of the app comes that can read it.
  engine.touch(held);
  engine.close(held.id, request);
  return Promise.reject(new LimpetError('LIMPET_SESSION_SCHEMA'));
}

/** The schema of the session once this app has changed it. Never a lower one: what a newer version has written may still be there. */
export function schemaAfterChange(held: SessionHandle): Encoded | undefined {
  const { schema = 1 } = own ?? {};
  return schema > schemaOf(held) ? encode(schemaAttribute, schema) : held.attributes.get(schemaAttribute);
}

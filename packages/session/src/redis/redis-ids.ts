import { createHmac } from 'node:crypto';
import type { SessionId } from '@limpet/core';

/** The field with a session's id, encrypted with the cluster's key. Its key in Redis has only a digest, from which no id can be listed. */
export const idField = 'id';

/** Each key in Redis has its own pad, and always the same id. */
function withPad(bytes: Uint8Array, name: string, key: Uint8Array): Buffer {
  const pad = createHmac('sha256', key).update(`id of ${name}`).digest();
  return Buffer.from(bytes.map((byte, at) => byte ^ (pad[at] ?? 0)));
}

export const sealId = (id: SessionId, name: string, key: Uint8Array): Buffer =>
  withPad(Buffer.from(id, 'base64url'), name, key);

/** What the field would mean under each key. The right one is that whose digest is in `name`. */
export const unsealId = (sealed: Uint8Array, name: string, keys: readonly Uint8Array[]): readonly SessionId[] =>
  keys.map((key) => withPad(sealed, name, key).toString('base64url') as SessionId);

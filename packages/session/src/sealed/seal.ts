import { createCipheriv, createDecipheriv, createHmac, randomBytes } from 'node:crypto';
import { deserialize } from 'node:v8';
import { type Encoded, parseSealedId, type SessionId, type SipKey, sealedHead, sipKey } from '@limpet/core';
import { serialize } from '../codec/codec.ts';

/** What a sealed cookie holds of a session. */
export interface SealedContents {
  readonly id: SessionId;
  readonly version: number;
  /** Milliseconds since the epoch. */
  readonly createdAt: number;
  readonly expiresAt: number;
  readonly touchedAt: number;
  readonly attributes: ReadonlyMap<string, Encoded>;
}

/*
 * The layout, in base64url: format (1 byte), nonce (12), session id (30), AES-256-GCM ciphertext, tag (16). The cookie's name and the id
 * are authenticated too, so a value cannot be reused for another cookie or session.
 */
const { format, nonceAt, idAt, bodyAt } = sealedHead;
const tagBytes = 16;
const cipher = 'aes-256-gcm';

/**
 * Encrypts sessions for one cookie name. The first key encrypts, and all keys decrypt. To rotate, put the new key first, and remove the old
 * one when its cookies have expired.
 */
export class Seal {
  readonly #secrets: readonly Uint8Array[];
  readonly #macKeys: readonly SipKey[];
  readonly #cookieName: string;

  constructor(secrets: readonly Uint8Array[], cookieName: string) {
    this.#secrets = secrets;
    this.#macKeys = secrets.map(sipKey);
    this.#cookieName = cookieName;
  }

  seal({ id, version, createdAt, expiresAt, touchedAt, attributes }: SealedContents): string {
    const [secret] = this.#secrets;
    if (secret === undefined) throw new Error('broken invariant: there is a key to seal with');
    const nonce = randomBytes(idAt - nonceAt);
    const sealing = createCipheriv(cipher, keyOf(secret, id), nonce).setAAD(this.#bound(id));
    const plain = serialize([version, createdAt, expiresAt, touchedAt, [...attributes].flat()]);
    const head = [Buffer.of(format), nonce, Buffer.from(id, 'base64url')];
    return Buffer.concat([...head, sealing.update(plain), sealing.final(), sealing.getAuthTag()]).toString('base64url');
  }

  /** Returns null unless one of the keys has sealed `text` for this cookie name. */
  open(text: string): SealedContents | null {
    const bytes = Buffer.from(text, 'base64url');
    const id = parseSealedId(text, this.#macKeys);
    if (id === null || bytes.length < bodyAt + tagBytes) return null;
    // Every key is tried, because a session keeps its id when it is resealed with a newer key.
    for (const secret of this.#secrets) {
      const opening = createDecipheriv(cipher, keyOf(secret, id), bytes.subarray(nonceAt, idAt));
      opening.setAAD(this.#bound(id)).setAuthTag(bytes.subarray(-tagBytes));
      try {
        const plain = Buffer.concat([opening.update(bytes.subarray(bodyAt, -tagBytes)), opening.final()]);
        return contentsOf(id, deserialize(plain));
      } catch {
        // Sealed with another key, or forged.
      }
    }
    return null;
  }

  #bound(id: SessionId): Buffer {
    return Buffer.from(`${format} ${this.#cookieName} ${id}`);
  }
}

/** Derives a key per session, so that no key is used often enough for random nonces to collide. */
const keyOf = (secret: Uint8Array, id: SessionId): Buffer =>
  createHmac('sha256', secret).update(`limpet sealed session ${id}`).digest();

type SealedTuple = readonly [number, number, number, number, readonly (string | Encoded)[]];

function contentsOf(id: SessionId, written: SealedTuple): SealedContents {
  const [version, createdAt, expiresAt, touchedAt, flat] = written;
  const attributes = new Map<string, Encoded>();
  for (let at = 0; at + 1 < flat.length; at += 2)
    attributes.set(String(flat[at]), new Uint8Array(flat[at + 1] as Encoded));
  return { id, version, createdAt, expiresAt, touchedAt, attributes };
}

import { createHash, timingSafeEqual } from 'node:crypto';
import { existsSync } from 'node:fs';
import { attempt, LimpetError, messageOf } from '@limpet/core';
import { runDirectoryAt } from '../../run-directory/run-directory.ts';
import { readPrivately, writeNewSecret } from '../../settings/keys.ts';

/** Wrong tokens are logged at most this often. */
const tellEveryMs = 60_000;

/** The admin token, which authorizes changes over the admin port. */
export class Token {
  /** Tells one token from another, and gives neither away. */
  readonly hash: string;
  readonly #digest: Buffer;
  readonly #warn: (message: string) => void;
  #wrong = 0;
  #toldAt = Number.NEGATIVE_INFINITY;

  constructor(value: string, warn: (message: string) => void) {
    this.#digest = digestOf(value);
    this.hash = this.#digest.toString('hex', 0, 4);
    this.#warn = warn;
  }

  /** `header`: the request's Authorization. Digests are compared, so the timing reveals nothing about the token. */
  accepts(header: string, from: string): boolean {
    const given = /^Bearer +([\x21-\x7e]{1,256})$/i.exec(header)?.[1];
    if (given !== undefined && timingSafeEqual(digestOf(given), this.#digest)) return true;
    this.#count(from);
    return false;
  }

  /** Never logs the value: it may be the token of another cluster, or half of this one's. */
  #count(from: string): void {
    this.#wrong += 1;
    const now = performance.now();
    if (now - this.#toldAt < tellEveryMs) return;
    this.#toldAt = now;
    this.#warn(
      `the admin port has refused ${this.#wrong} wrong ${this.#wrong === 1 ? 'token' : 'tokens'}, the last from ${from}`,
    );
    this.#wrong = 0;
  }
}

const digestOf = (text: string): Buffer => createHash('sha256').update(text).digest();

/** The dashboard's URL with the token, for the operator's terminal. The token is in the fragment, which browsers never send. */
export const signedUrl = (runDir: string, adminUrl: string): string =>
  attempt(() => `${adminUrl}/#token=${readToken(runDirectoryAt(runDir).adminToken)}`, adminUrl);

const refusalOf = (file: string, why: string): LimpetError => new LimpetError('LIMPET_SECRET_FILE', { file, why });

/** The token in `path`, which is made when it is missing. Throws LIMPET_SECRET_FILE when it cannot be, or when others can read it. */
export function loadToken(path: string): string {
  try {
    if (!existsSync(path)) writeNewSecret(path);
  } catch (error) {
    throw refusalOf(path, `it cannot be created (${messageOf(error)})`);
  }
  return readToken(path);
}

function readToken(path: string): string {
  const refuse = (why: string) => refusalOf(path, why);
  const token = readPrivately(path, refuse).trim();
  if (token.length < 32) throw refuse('it holds no token; delete it, and the next start creates a new one');
  return token;
}

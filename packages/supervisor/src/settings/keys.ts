import { createHash, hkdfSync, randomBytes } from 'node:crypto';
import { existsSync, fstatSync, fsyncSync, readFileSync, writeSync } from 'node:fs';
import { LimpetError, shellWord } from '@limpet/core';
import { openDescriptor } from '@limpet/system';

const secretCharactersMin = 16;
const secretsMax = 16;

/** The cluster's keys. They leave this process over the control socket only: never argv, environment, view or log. */
export interface Keys {
  /** 16 bytes each, one per secret: the first signs session ids, all verify. */
  readonly macKeys: readonly Uint8Array[];
  /** 16 bytes, from the last secret at the start. A running cluster keeps this key and the next two, whatever becomes of that secret. */
  readonly rankKey: Uint8Array;
  /** Names the rank key in views without giving it away. */
  readonly keyId: number;
  /** 16 bytes: supervisors and processes of one cluster authenticate each other with it. */
  readonly proofKey: Uint8Array;
}

/** Keys derived from the lines of a secret file. */
export function deriveKeys(secrets: readonly string[]): Keys {
  const derive = (secret: string, purpose: string) =>
    new Uint8Array(hkdfSync('sha256', secret, '', `limpet ${purpose} 1`, 16));
  const last = secrets.at(-1) ?? '';
  const rankKey = derive(last, 'rank');
  const keyId = createHash('sha256').update('limpet key id 1').update(rankKey).digest().readUInt32BE(0);
  return { macKeys: secrets.map((secret) => derive(secret, 'mac')), rankKey, keyId, proofKey: derive(last, 'proof') };
}

/** The rank key and the proof key for the next supervisor, which can read them only with the secret that signs. */
export const wrapKeys = ({ macKeys, keyId, rankKey, proofKey }: Keys): string =>
  `${keyId}.${mask(Buffer.concat([rankKey, proofKey]), macKeys, keyId).toString('hex')}`;

/** `keys` with the rank key and the proof key that `wrapKeys` has stored for the same `macKeys`. */
export function unwrapKeys(keys: Keys, wrapped: unknown): Keys {
  const [, id, hex] = /^(\d+)\.([0-9a-f]{64})$/.exec(String(wrapped)) ?? [];
  if (hex === undefined) return keys;
  const both = mask(Buffer.from(hex, 'hex'), keys.macKeys, Number(id));
  const [rankKey, proofKey] = [new Uint8Array(both.subarray(0, 16)), new Uint8Array(both.subarray(16))];
  return { ...keys, keyId: Number(id), rankKey, proofKey };
}

/** A one-time pad: `keyId` names the content, so a pad never covers two different ones. */
function mask(bytes: Buffer, [signer = new Uint8Array()]: Keys['macKeys'], keyId: number): Buffer {
  const pad = new Uint8Array(hkdfSync('sha256', signer, String(keyId), 'limpet wrap 1', bytes.length));
  return Buffer.from(bytes.map((byte, at) => byte ^ (pad[at] ?? 0)));
}

/** The keys of `secretFile`, else of `ownFile`, which is made with a fresh secret when it is missing. */
export function loadKeys(secretFile: string | null, ownFile: string): Keys {
  if (secretFile === null && !existsSync(ownFile)) writeNewSecret(ownFile);
  return deriveKeys(readSecrets(secretFile ?? ownFile));
}

function readSecrets(path: string): readonly string[] {
  const refuse = (why: string) => new LimpetError('LIMPET_SECRET_FILE', { file: path, why });
  const text = readPrivately(path, refuse);
  // Anybody could sign with a secret of zeros.
  if (text.includes('\0'.repeat(secretCharactersMin)))
    throw refuse('it is damaged: a part of it is zeros; restore or replace it');
  const lines = text.split(/\r?\n/).filter((line) => line !== '');
  if (lines.length === 0) throw refuse('it is empty; put one secret on each line; the first is used for signing');
  if (lines.length > secretsMax) throw refuse(`it has ${lines.length} lines, at most ${secretsMax} are used`);
  for (const [index, line] of lines.entries()) {
    const place = `line ${index + 1}`;
    if (line.startsWith('#')) throw refuse(`${place} looks like a comment; every line is a secret`);
    if (line.trim() !== line) throw refuse(`${place} begins or ends with a space`);
    if (line.length < secretCharactersMin) throw refuse(`${place} has fewer than ${secretCharactersMin} characters`);
  }
  if (new Set(lines).size !== lines.length) throw refuse('it holds the same secret twice');
  return lines;
}

/** Makes the file with a fresh secret that nobody else can read. Throws when it exists. */
export function writeNewSecret(path: string): void {
  using file = openDescriptor(path, 'wx', 0o600);
  writeSync(file.fd, `${randomBytes(32).toString('base64url')}\n`);
  fsyncSync(file.fd);
}

/** The text of a file that only this user can read. Checks the open descriptor, so that the file cannot be swapped after the check. */
export function readPrivately(path: string, refuse: (why: string) => LimpetError): string {
  using file = openOrRefuse(path, refuse);
  const stat = fstatSync(file.fd);
  if (!stat.isFile()) throw refuse('it is not a file');
  if (process.getuid !== undefined && stat.uid !== process.getuid()) throw refuse('it belongs to another user');
  // A Windows drive shows this mode for every file, whatever chmod is told.
  if ((stat.mode & 0o777) === 0o777)
    throw refuse(
      'other users can read it. On a Windows drive in WSL, move the project to your home folder (~), or pass a path there to --run-dir or --secret-file. Elsewhere, set its mode to 600',
    );
  if ((stat.mode & 0o077) !== 0) throw refuse(`other users can read it; run: chmod 600 ${shellWord(path)}`);
  return new TextDecoder().decode(readFileSync(file.fd));
}

function openOrRefuse(path: string, refuse: (why: string) => LimpetError): ReturnType<typeof openDescriptor> {
  try {
    return openDescriptor(path, 'r');
  } catch (error) {
    throw refuse((error as NodeJS.ErrnoException).code === 'ENOENT' ? 'it does not exist' : 'it cannot be read');
  }
}

/** Name, HMAC and AES key of session tickets as OpenSSL has them (RFC 5077 §4). */
const keyBytes = 48;
/** A leaked key decrypts recorded TLS 1.2 connections that used its tickets, so it is rotated hourly and never written to disk. */
export const ticketKeyMs = 3_600_000;

/** The key of TLS session tickets, one for all balancers: a client that comes back may meet any of them. */
export class TicketKeys {
  #key: Uint8Array = randomBytes(keyBytes);
  #sinceMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  get key(): Uint8Array {
    return this.#key;
  }

  /** Returns a new key if the current one has expired, else null. */
  renew(nowMs: number): Uint8Array | null {
    if (nowMs - this.#sinceMs < ticketKeyMs) return null;
    this.#sinceMs = nowMs;
    this.#key = randomBytes(keyBytes);
    return this.#key;
  }
}

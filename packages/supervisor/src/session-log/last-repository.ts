import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { attempt, Repository } from '@limpet/core';
import type { RepositoryCopies } from '@limpet/session-log';
import { readJson, replaceFile } from '../base/files.ts';

/** The Redis that this run directory has used last, so that a start with or without it finds the sessions. */
export interface LastRepository {
  readonly repository: Repository;
  /** Where the newest state of the sessions is, unless a stop has saved a newer one. */
  readonly newestIn: 'repository' | 'log';
  /** A sign-out in the log must end these, when the cluster returns to the repository. */
  readonly copies: RepositoryCopies;
  /** The names of the saved files whose sessions it has got. */
  readonly carried?: readonly string[];
}

const [nonceBytes, tagBytes] = [12, 16];

/** The label is part of the stored format. */
const cipherKeyOf = (key: Uint8Array): Buffer => createHash('sha256').update('former store').update(key).digest();

/** The URL may have a password, so it is encrypted with the cluster's key. */
export function writeLastRepository(
  path: string,
  { repository, ...rest }: LastRepository,
  keys: readonly Uint8Array[],
): void {
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv('aes-256-gcm', cipherKeyOf(keys[0] as Uint8Array), nonce);
  const text = Buffer.concat([cipher.update(repository.reveal()), cipher.final()]);
  const url = Buffer.concat([nonce, cipher.getAuthTag(), text]).toString('base64');
  replaceFile(path, `${JSON.stringify({ url, ...rest })}\n`, true);
}

/** Null if there is none, or none that these keys open. */
export function readLastRepository(path: string, keys: readonly Uint8Array[]): LastRepository | null {
  const { url, newestIn, copies = {}, carried = [] } = Object(readJson(path));
  const sealed = Buffer.from(String(url), 'base64');
  const open = (key: Uint8Array): Repository | string => {
    const decipher = createDecipheriv('aes-256-gcm', cipherKeyOf(key), sealed.subarray(0, nonceBytes), {
      authTagLength: tagBytes,
    });
    decipher.setAuthTag(sealed.subarray(nonceBytes, nonceBytes + tagBytes));
    return Repository.parse(
      Buffer.concat([decipher.update(sealed.subarray(nonceBytes + tagBytes)), decipher.final()]).toString(),
    );
  };
  const repository = keys.map((key) => attempt(() => open(key), '')).find((one) => one instanceof Repository);
  return repository === undefined ? null : { repository, newestIn, copies, carried };
}

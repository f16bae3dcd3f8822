import { createHash } from 'node:crypto';
import { assert, type IdempotencyDigests, parseIdempotencyDigests } from '@limpet/core';
import type { RequestBody } from '../http/request-body.ts';
import type { RequestHead } from '../http/request-head.ts';
import { replayBytesMax } from '../limits/limits.ts';

/** Digests are cut to this length. A collision is expected only after 2^64 keys in one session. */
const digestBytes = 16;

const shorten = (digest: Buffer): string => digest.subarray(0, digestBytes).toString('base64url');

/**
 * The digests of a request's Idempotency-Key and of the request itself (method, target, body), null without a key. Of a body above
 * 64 KiB, which is still with the client, only its first 64 KiB and its length count.
 */
export function idempotencyDigestsOf(head: RequestHead, body: RequestBody): IdempotencyDigests | null {
  if (head.key === null) return null;
  const { method, path, key } = head;
  const name = shorten(createHash('sha256').update(key).digest());
  const hash = createHash('sha256').update(`${method} ${path}\n`);
  if (body.kind === 'whole') hash.update(body.bytes);
  else hash.update(body.prefix.subarray(0, replayBytesMax)).update(`\n${body.length ?? 'chunked'}`);
  const keyed = parseIdempotencyDigests(`${name}.${shorten(hash.digest())}`);
  assert(keyed !== null, '16 bytes in base64url are a valid digest');
  return keyed;
}

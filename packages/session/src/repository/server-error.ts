import type { StoreRejection } from '@limpet/core';

/** An error reply which proves that the server has not executed the command. Any other failure of a write leaves that open. */
export class Rejection extends Error {
  readonly reason: StoreRejection;

  constructor(reason: StoreRejection, reply: string) {
    super(reply);
    this.reason = reason;
  }
}

/**
 * Not anchored: Redis 6 wraps the errors of a script in its own. LOADING, BUSY, CLUSTERDOWN and TRYAGAIN are left out because they
 * pass, so the command is retried. So is any other SERVER_ERROR: a proxy sends it for a timeout, too.
 */
const rejections: readonly (readonly [RegExp, StoreRejection])[] = [
  [/\bOOM\b|^SERVER_ERROR [Oo]ut of memory/, 'store-full'],
  [/\bREADONLY\b/, 'store-read-only'],
  [/\b(?:NOPERM|NOAUTH|WRONGPASS|MISCONF|NOREPLICAS|WRONGTYPE|CLIENT_ERROR)\b/, 'store-rejected'],
  [/^ERR (?:unknown command|DB index|SELECT is not allowed)/, 'store-rejected'],
];
const reasonCharactersMax = 300;

/** One printable line. The arguments that Redis echoes are cut off: they can be a password or session data. */
export function reasonOf(error: unknown): string {
  if (error instanceof AggregateError && error.errors.length > 0) return reasonOf(error.errors[0]);
  const { code, message } = error as { readonly code?: string; readonly message?: string };
  return (message || code || String(error))
    .replace(/(?:, with args beginning with| script: [0-9a-f]{40}).*/s, '')
    .replace(/[^ -~]+/g, ' ')
    .slice(0, reasonCharactersMax)
    .trim();
}

/** A Rejection if `error` is such a reply of Redis or memcached, otherwise a plain Error. */
export function classifyError(error: unknown): Error {
  const reply = reasonOf(error);
  const [, reason] = rejections.find(([pattern]) => pattern.test(reply)) ?? [];
  return reason === undefined ? new Error(reply) : new Rejection(reason, reply);
}

import {
  createCounters,
  type RepositoryCounters,
  readCounters,
  repositoryMetrics,
  type StoreRejection,
  type StoreTrouble,
} from '@limpet/core';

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

/** Whether no wait can mend this error: the login, a permission, a command, the URL or the certificate is wrong. */
export const isSetupFault = (reason: string): boolean =>
  /\b(?:NOPERM|NOAUTH|WRONGPASS|NOPROTO|certificate)\b|^MOVED |^ERR (?:unknown command|DB index|SELECT is not|No such master|.*cluster support)/.test(
    reason,
  );

/** The setup faults of a URL that names one server of a group. Each begins as the reply of Redis does. */
export const urlFaults = {
  cluster:
    'MOVED to another server: this is a Redis Cluster, so add ?cluster to the URL, or give Limpet a client for Clusters',
  sentinel: 'ERR unknown command: this server is a Sentinel, so add ?sentinel=<name of the master> to the URL',
};

/** The setup fault to report among these errors, or null. A wrong URL comes first, because it causes the others. */
export const chooseSetupFault = (reasons: readonly string[]): string | null =>
  reasons.find((reason) => Object.values(urlFaults).includes(reason)) ?? reasons.find(isSetupFault) ?? null;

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

/** Adds the remedy to the replies of Redis that lack one. It leaves out their details, so that each is reported once. */
function explain(reply: string, prefix: string | undefined): string {
  if (reply.startsWith('MOVED ')) return urlFaults.cluster;
  const isKeyDenied = /\bNOPERM\b.* access .*\bkeys?\b|can't access at least one of the keys/.test(reply);
  return isKeyDenied && prefix !== undefined
    ? `NOPERM this user may not use the keys that begin with ${prefix}: add ~${prefix}* to its ACL`
    : reply;
}

/** A Rejection if `error` is such a reply of Redis or memcached, otherwise a plain Error. `prefix` is that of the command's key. */
export function classifyError(error: unknown, prefix?: string): Error {
  const reply = explain(reasonOf(error), prefix);
  const [, reason] = rejections.find(([pattern]) => pattern.test(reply)) ?? [];
  return reason === undefined ? new Error(reply) : new Rejection(reason, reply);
}

const consequences: { readonly [T in StoreTrouble]: string } = {
  fail: 'requests with a session wait for it, and fail at their deadline',
  'serve-from-memory': 'sessions in memory are served, and written when it does',
};

/** Counts and logs this process's repository errors. */
export class StoreErrors {
  readonly #report: (text: string) => void;
  readonly #counters = createCounters(repositoryMetrics);
  #lastError: RepositoryCounters['lastError'];

  constructor(report: (text: string) => void) {
    this.#report = report;
  }

  /** A request was refused, or the outcome of its write is unknown. */
  refused(): void {
    this.#counters.refused += 1;
  }

  silent(mode: StoreTrouble): void {
    this.#report(`the external store does not answer: ${consequences[mode]}`);
  }

  /** A connection error or an error reply. */
  failed(text: string): void {
    this.#lastError = { text, at: Date.now() };
    this.#report(`the external store: ${text}`);
  }

  /** The repository had lost an acknowledged version, which was rewritten from the cache. */
  restored(): void {
    this.#counters.restored += 1;
    this.#report('the external store has lost changes to a session: they are written again from memory');
  }

  /** A change that was acknowledged to a client is permanently lost. */
  lost(why: string): void {
    this.#counters.lost += 1;
    this.#report(`a change that was acknowledged as saved is lost: ${why}`);
  }

  read(): RepositoryCounters {
    return { ...readCounters(this.#counters), ...(this.#lastError && { lastError: this.#lastError }) };
  }
}

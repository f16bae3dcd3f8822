import type { ErrorEntry } from './refusals.ts';

/** Errors of the stores that keep sessions outside the cluster. */
export const repositoryTable = {
  LIMPET_OVERTAKEN: {
    fault: 'cluster',
    retryable: false,
    status: 409,
    text: 'another request changed the same data of your session at the same time: the change of this request was not saved; check, then repeat it',
  },
  LIMPET_STORE_FULL: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: "the change to the session was not saved, because the session store is out of memory; try again later (operator: raise Redis's maxmemory, or memcached's -m)",
  },
  LIMPET_STORE_READ_ONLY: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: 'the change to the session was not saved, because the session store is read-only; try again later (operator: the address in --store points to a replica)',
  },
  LIMPET_STORE_REJECTED: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: 'the session store has rejected a command, and the session is unchanged; try again later (operator: limpet status shows its reply)',
  },
  LIMPET_STORE_SETUP: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the store {store} cannot be used: {why}; {remedy}',
  },
  LIMPET_NO_CLIENT: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the store needs the package {name}, which is not installed: npm install {name}',
  },
  LIMPET_OLD_CLIENT: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the store needs @redis/client {needed} or later, and {version} is installed: run npm install @redis/client@{needed}. If the app uses the redis package, npm keeps an older client for that package',
  },
  LIMPET_SEAL_TOO_LARGE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the sealed session needs a cookie of {characters} characters, and the limit is {max}: the change was not saved; store large data elsewhere and keep only its key in the session, or choose another --store',
  },
  LIMPET_STORE_FIELD: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the app uses {what}, which lacks the sessions that Limpet keeps. Use {methods}, or start with --adopt-sessions off --nodes 1',
  },
  LIMPET_STORE_CANNOT: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the --store of this cluster cannot do that: {what}',
  },
  LIMPET_STORE_MODULE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the store {file} exports no client: its default export has to be a client of ioredis, iovalkey or node-redis 5 or later (one server), or a function that returns one',
  },
  LIMPET_OTHER_STORE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the cluster that runs in {dir} keeps its sessions in {running}, and {given} was asked for: start it with the same --store, or stop it with `limpet stop` first',
  },
} as const satisfies Record<string, ErrorEntry>;

/** The `remedy` of LIMPET_STORE_SETUP for its `why`. */
export const storeRemedyOf = (why: string): string =>
  /\b(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|ETIMEDOUT|does not reply)\b/.test(why)
    ? 'check that the server is running, and that the URL has its host and port'
    : 'check the URL and its password, and that Redis allows this user the commands that docs/session-rules.md#acl-rules lists';

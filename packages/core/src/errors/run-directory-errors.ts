import type { ErrorEntry } from './refusals.ts';

/** Errors about the run directory and the processes that a start finds there. */
export const runDirectoryTable = {
  LIMPET_RUN_DIRECTORY_IN_USE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'a cluster is running in {dir} (process {pid}): stop it with `limpet stop`, or choose another directory with --run-dir',
  },
  LIMPET_RUN_DIRECTORY: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the run directory {dir} cannot be used: {why}; fix the cause, or choose another directory with --run-dir',
  },
  LIMPET_SESSION_LOG: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the session log cannot be opened in {dir}: {why}; free some space there or choose another directory with --session-log <dir>; the sessions of the last run stay where they are',
  },
  LIMPET_OTHER_USER: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'another user owns the run directory {dir}, so you cannot see or change its cluster: run the command as the user who started it, with {sudo}',
  },
  LIMPET_SERVICE: { fault: 'operator', retryable: false, status: null, text: '{problem}' },
  LIMPET_ORPHANS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'processes of an earlier cluster still run in {dir} ({names}) and cannot be taken over on this system: stop them with `limpet stop` first',
  },
  LIMPET_OTHER_KIND: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the cluster running in {dir} and this command differ: one has an app and the other has none; stop the cluster with `limpet stop` first, or choose another directory with --run-dir',
  },
  LIMPET_OTHER_KEYS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the processes running in {dir} use different session keys: start with the same secrets as they did (--secret-file, or the file "keys" of the run directory), or stop them with `limpet stop`',
  },
  LIMPET_OTHER_VERSION: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'limpet {running} runs in {dir}, and this is {own}, which may not be compatible with it: `limpet stop` stops the cluster and saves its sessions, and the next `limpet start` loads them; until then, use the limpet that started the cluster',
  },
  LIMPET_UPGRADED: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: "limpet {own} was installed under a running cluster of limpet {running}, which cannot start the new version's processes: the running processes keep serving; run `limpet stop` and then `limpet start`, which keeps all sessions",
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

import type { ErrorEntry } from './error-entry.ts';

/** The part of the error table for changes that cannot be written. Clients see these texts, so they name no path. */
export const sessionWriteTable = {
  LIMPET_SESSION_LOG_FULL: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: 'the change to the session was not saved, because the session log is full or cannot be written; earlier changes are kept; try again later (operator: free some space, or choose another folder with --session-log)',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

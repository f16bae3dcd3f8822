import type { ErrorEntry } from './error-entry.ts';

/** Errors of pin links, which move a user to a node or version. */
export const linkTable = {
  LIMPET_LINK_ENDED: {
    fault: 'client',
    retryable: false,
    status: 410,
    text: 'this link has expired or is incomplete: ask its sender for a new one',
  },
  LIMPET_LINK_CLOSED: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'the target of this link is unavailable now, or not available under this host name; your session has not changed',
  },
  LIMPET_LINK_TOO_EARLY: {
    fault: 'client',
    retryable: true,
    status: 409,
    text: 'this link moves your session, but you have none yet: sign in or use the site first, then follow the link again',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

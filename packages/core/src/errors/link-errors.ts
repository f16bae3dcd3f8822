import type { ErrorEntry } from './error-entry.ts';

/** The part of the error table with what can be wrong with a link that takes somebody elsewhere. */
export const linkTable = {
  LIMPET_LINK_ENDED: {
    fault: 'client',
    retryable: false,
    status: 410,
    text: 'this link leads nowhere: its time is over, or a part of it is missing; ask whoever gave it to you for a new one',
  },
  LIMPET_LINK_CLOSED: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'nobody can be taken where this link leads: not now, or not under this host name; nothing has changed for you',
  },
  LIMPET_LINK_TOO_EARLY: {
    fault: 'client',
    retryable: true,
    status: 409,
    text: 'this link takes your session to another place, and you have none yet: open a page that knows you first, then follow the link again',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

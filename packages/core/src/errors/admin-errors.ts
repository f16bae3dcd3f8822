import type { ErrorEntry } from './error-entry.ts';

/** The part of the error table with what the admin port refuses. */
export const adminTable = {
  LIMPET_ADMIN_HOST: {
    fault: 'client',
    retryable: false,
    status: 403,
    text: 'the admin port does not go by the name "{host}": use its IP address, localhost, or the name given with --admin-host',
  },
  LIMPET_ADMIN_ORIGIN: {
    fault: 'client',
    retryable: false,
    status: 403,
    text: 'pages of other sites may ask the admin port for nothing',
  },
  LIMPET_ADMIN_TOKEN: {
    fault: 'client',
    retryable: false,
    status: 401,
    text: 'this needs the token of the cluster, which stands in the file admin-token of its run directory: send it as "Authorization: Bearer <token>"',
  },
  LIMPET_ADMIN_PATH: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'there is no {path} on the admin port; see docs/admin-api.md',
  },
  LIMPET_ADMIN_BODY: {
    fault: 'client',
    retryable: false,
    status: 415,
    text: 'the body must be JSON and say so: "content-type: application/json"',
  },
  LIMPET_ADMIN_BUSY: {
    fault: 'client',
    retryable: true,
    status: 503,
    text: '{max} clients watch the cluster already: close one of them first',
  },
  LIMPET_NOT_READY: { fault: 'cluster', retryable: true, status: 503, text: 'requests cannot be served: {why}' },
  LIMPET_NO_SUCH_SESSION: {
    fault: 'client',
    retryable: false,
    status: 404,
    text: 'no node holds a session "{name}": it has ended, or never was here',
  },
} as const satisfies Record<string, ErrorEntry>;

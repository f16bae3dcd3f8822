import type { ErrorEntry } from './error-entry.ts';

/** Errors of the framework adapters. */
export const frameworkTable = {
  LIMPET_FOREIGN_ID: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the id of this session was not made by Limpet, so no balancer would find the session again: pass everything that limpet() returns, not only its store, as in expressSession({ ...limpet(), secret })',
  },
  LIMPET_NO_REQUEST: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'getSession() was called outside of any request, or in one that began before limpet/next was loaded: load it before the server starts, for Next with --node-args "--import=limpet/next", and call it only while handling a request',
  },
  LIMPET_NO_SESSION: {
    fault: 'client',
    retryable: false,
    status: 401,
    text: 'the client of this connection has no session, or its session has ended: load a page that creates one, then reconnect',
  },
  LIMPET_HONO_SERVER: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'limpetSession() finds no request of node:http: run the Hono app with serve() of @hono/node-server, and pass its c.env on',
  },
  LIMPET_OTHER_COOKIE: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'a session came in a cookie that the balancer does not read, so its requests go to any node: it reads {name}; leave the name to limpet(), or start the cluster with --cookie and the name you want',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

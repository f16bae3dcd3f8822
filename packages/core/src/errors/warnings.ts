/** The codes of an app's process warnings, with their causes. An error that reaches nobody is a warning too, under its own code. */
export const warningTable = {
  LIMPET_CROSS_SITE: 'a page on another site sent a session id in a header, without `crossSite: true`',
  LIMPET_FILE_CLOSED: "the service's user may not read a file in the app's folder",
  LIMPET_FILE_READ_ONLY:
    'an app that runs as a service tried to write to a path in its folder that is not listed in `--writable`',
  LIMPET_LATE_CHANGE: 'the app changed a session after its response had ended, and the change is lost',
  LIMPET_SESSION_CUT: "a cookie's `maxAge` is longer than `--absolute`, so the session expires before the cookie does",
  LIMPET_SESSION_LARGE: 'a session is large enough to slow its requests',
  LIMPET_STORE_KEY: "two stores of the app have the same key, and the second stays in one worker's memory",
  LIMPET_STORE_UNCERTAIN:
    'a session was not opened, because it may belong to another store that the app creates during requests',
  LIMPET_STORE_UNMERGED: "with this version of @fastify/session, parallel requests may overwrite each other's changes",
} as const;

export type WarningCode = keyof typeof warningTable;

import type { ErrorEntry } from './refusals.ts';
import { adminTable, refusalTable } from './refusals.ts';
import { repositoryTable } from './repository-errors.ts';
import { runDirectoryTable } from './run-directory-errors.ts';

/** The part of the error table for changes that cannot be written. Clients see these texts, so they name no path. */
const sessionWriteTable = {
  LIMPET_SESSION_LOG_FULL: {
    fault: 'operator',
    retryable: true,
    status: 503,
    text: 'the change to the session was not saved, because the session log is full or cannot be written; earlier changes are kept; try again later (operator: raise --session-log-bytes, free some space, or choose another folder with --session-log)',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

/** Errors of pin links, which move a user to a node or version. */
const linkTable = {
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

/** Errors of the framework adapters. */
const frameworkTable = {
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
    text: 'getSession() was called outside of any request, or in one that began before limpet/request was loaded: import it before the server listens, or give Node --import=limpet/request, and call it only while handling a request',
  },
  LIMPET_NO_SESSION: {
    fault: 'client',
    retryable: false,
    status: 401,
    text: 'the client of this connection has no session, or its session has ended: load a page that creates one, then reconnect',
  },
  LIMPET_SESSION_IN_ROOM: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: "the hash of --stickiness has sent this request to its room's node, but session() and limpet() work only on the session's node: keep them off the requests of a room, use express-session without limpet(), or run one node",
  },
  LIMPET_OLD_SOCKET_IO: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'limpet/socket.io needs socket.io 4.6 or later, with socket.io-adapter 2.5.4 or later: run npm install socket.io@4, and then npm update socket.io socket.io-adapter',
  },
  LIMPET_HONO_SERVER: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'limpetSession() finds no request of node:http: run the Hono app with serve() of @hono/node-server 1.7 or later, and pass its c.env on',
  },
  LIMPET_OTHER_COOKIE: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'a session came in a cookie that the balancer does not read, so its requests go to any node: it reads {name}; leave the name to limpet(), or start the cluster with --cookie and the name you want',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

/** Errors thrown by `publish` of `limpet/broadcast`. */
const broadcastTable = {
  LIMPET_MESSAGE_NOT_COPYABLE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'a message for the channel {channel} was not published: {path} holds {what}, which cannot be copied to another node; publish plain data',
  },
  LIMPET_MESSAGE_TOO_LARGE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'a message for the channel {channel} was not published: it has {bytes} bytes and may have {bytesMax}; store such data where every node can read it, and publish its key',
  },
} as const satisfies { readonly [code: string]: ErrorEntry };

export type { ErrorEntry } from './refusals.ts';

/**
 * Every error that Limpet reports, by its stable code. `LimpetError` fills the `{name}` placeholders. docs/errors.md is generated from this
 * table.
 */
export const errorTable = {
  LIMPET_HEAD_SENT: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the session cannot be {action} after the response head has been sent, because the cookie can no longer be set: do it before the first write',
  },
  LIMPET_SESSION_GONE: {
    fault: 'app',
    retryable: false,
    status: 409,
    text: 'the session was destroyed or regenerated while this request ran: its change to "{attribute}" is refused',
  },
  LIMPET_SESSION_TOO_LARGE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the session {excess}: nothing of the change is saved; keep such data elsewhere and its key in the session, or {remedy}',
  },
  LIMPET_NOT_COPYABLE: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'session attribute "{path}" holds {what}, which cannot be copied to another node: store plain data instead',
  },
  LIMPET_DEADLINE: { fault: 'cluster', retryable: true, status: 504, text: 'no answer within {ms} ms: {what}' },
  LIMPET_TWO_COPIES: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'two different copies of limpet in one worker: {runtime} and {app}; install one version for both',
  },
  LIMPET_SOCKET_PATH: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the socket path {path} has {bytes} bytes, more than {bytesMax}: use a shorter run directory (--run-dir)',
  },
  LIMPET_SOCKET_IN_USE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'another process already listens on the socket {path}: stop it, or use another run directory (--run-dir)',
  },
  LIMPET_FRAME_TOO_LARGE: {
    fault: 'cluster',
    retryable: false,
    status: null,
    text: 'a message of {bytes} bytes between processes is refused: the limit is {bytesMax}',
  },
  LIMPET_FRAME_BROKEN: {
    fault: 'cluster',
    retryable: true,
    status: null,
    text: 'a message between processes cannot be read ({what}): the processes reconnect',
  },
  LIMPET_LINK_OVERFLOW: {
    fault: 'cluster',
    retryable: true,
    status: null,
    text: '{bytes} bytes wait for a process that does not read them, more than {bytesMax}: the processes reconnect',
  },
  LIMPET_WINDOWS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'Limpet does not run on Windows itself: install and start it in WSL (https://learn.microsoft.com/windows/wsl), with the project in your Linux home folder (~)',
  },
  LIMPET_USAGE: { fault: 'operator', retryable: false, status: null, text: '{problem}' },
  LIMPET_OPTIONS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'these arguments or settings cannot be used:\n{problems}',
  },
  LIMPET_CONFIG_FILE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the configuration file {file} cannot be used: {why}',
  },
  LIMPET_APP_FILE: { fault: 'operator', retryable: false, status: null, text: 'cannot start {file}: {why}' },
  LIMPET_APP_TYPESCRIPT: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'cannot start {file}: node {node} does not run this TypeScript by itself and the project has no tsx; npm install --save-dev tsx, or start the compiled .js file',
  },
  LIMPET_ENV_FILE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the environment file {file} cannot be read: {why}',
  },
  LIMPET_OTHER_COPY: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: "the app's own limpet does not fit this command: {app} (version {appVersion}) and {own} (version {ownVersion}); run npx limpet in the app's folder, or install one version for both",
  },
  LIMPET_NO_NODE: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'no node is ready for this request; nothing was executed',
  },
  LIMPET_OVERLOADED: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'too many requests are waiting; nothing was executed',
  },
  LIMPET_NOT_ANSWERED: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'the node that ran the request has ended, and no other node responded in time: the request is safe to repeat',
  },
  LIMPET_NOT_EXECUTED: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'no node accepted the request in time; nothing was executed',
  },
  LIMPET_UNKNOWN: {
    fault: 'cluster',
    retryable: false,
    status: 502,
    text: 'the connection to the server was lost during this request: it may have been carried out; look before you repeat it',
  },
  LIMPET_NO_ANSWER: {
    fault: 'app',
    retryable: false,
    status: 504,
    text: 'this site did not respond in time: the request may have been carried out; look before you repeat it',
  },
  LIMPET_EXECUTED: {
    fault: 'cluster',
    retryable: false,
    status: 502,
    text: 'the request was carried out, but its response was lost; look before you repeat it',
  },
  LIMPET_UNKNOWN_ANSWER: {
    fault: 'app',
    retryable: false,
    status: 502,
    text: 'this site sent an invalid response: the request may have been carried out; look before you repeat it',
  },
  LIMPET_GONE: {
    fault: 'client',
    retryable: false,
    status: 409,
    text: 'the session ended while this request ran: its changes were not kept',
  },
  LIMPET_NOT_KEPT: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'your session has more data than the site can store: this request has not changed it',
  },
  LIMPET_NODE_FULL: {
    fault: 'cluster',
    retryable: true,
    status: 503,
    text: 'the server has no room for another session at the moment: this request has signed nobody in, and has not changed the session; try again later',
  },
  LIMPET_REFUSED: {
    fault: 'app',
    retryable: true,
    status: 503,
    text: 'this request is refused for now, because similar requests or others of this session have crashed the app; nothing was executed',
  },
  ...runDirectoryTable,
  ...broadcastTable,
  ...frameworkTable,
  ...linkTable,
  ...refusalTable,
  ...repositoryTable,
  ...sessionWriteTable,
  ...adminTable,
  LIMPET_PORT_IN_USE: {
    fault: 'operator',
    retryable: true,
    status: null,
    text: 'port {port} on {host} is in use by another program: stop that one, or choose another port with {option}',
  },
  LIMPET_PORT_REFUSED: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'cannot listen on {host} port {port} ({why}): choose another with {option}',
  },
  LIMPET_NO_SHARED_PORT: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'Node {version} cannot bind a port without accepting on it (net._createServerHandle is missing): use a Node version that Limpet names in its README',
  },
  LIMPET_SECRET_FILE: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the secret file {file} is refused: {why}',
  },
  LIMPET_ERROR_PAGES: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the folder {folder} is refused: {why}; --error-pages names a folder with files such as 502.html, 503.html or 5xx.html',
  },
  LIMPET_TLS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the TLS file {file} is refused: {why}',
  },
  LIMPET_ALL_NODES_FAILED: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'no node could be started with {app}: {reason}',
  },
  LIMPET_BALANCER_FAILED: {
    fault: 'cluster',
    retryable: false,
    status: null,
    text: 'balancer {name} could not be started: {reason}; its output is in {log}',
  },
  LIMPET_UNSUPERVISED: {
    fault: 'cluster',
    retryable: false,
    status: null,
    text: 'the supervisor of the cluster in {dir} is gone; still serving without it: {names}; {takeover}, and `limpet stop` ends them',
  },
  LIMPET_NO_CLUSTER: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'no cluster runs in {dir}: start one with `limpet start`, or name its directory with --run-dir',
  },
  LIMPET_DRILL: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the drill or comparison cannot continue: {why}',
  },
  LIMPET_UNKNOWN_NODE: {
    fault: 'operator',
    retryable: false,
    status: 404,
    text: 'there is no node "{node}": the nodes are {nodes}',
  },
  LIMPET_LAST_NODE: {
    fault: 'operator',
    retryable: true,
    status: 409,
    text: 'node {node} stays: it is the last one that serves; let another node join first (`limpet scale`, `limpet undrain`)',
  },
  LIMPET_LAST_UPSTREAM: {
    fault: 'operator',
    retryable: true,
    status: 409,
    text: 'upstream {upstream} stays: no other one of pool {pool} serves; add one first (`limpet undrain`, or the configuration and `limpet reload`)',
  },
  LIMPET_NODE_DRAINED: {
    fault: 'operator',
    retryable: false,
    status: 409,
    text: 'node {node} is drained and has no process to restart: `limpet undrain {node}` starts it',
  },
  LIMPET_NODE_DOWN: {
    fault: 'operator',
    retryable: true,
    status: 409,
    text: 'node {node} has no running process at the moment: see `limpet status`',
  },
  LIMPET_STILL_ALIVE: {
    fault: 'operator',
    retryable: true,
    status: 409,
    text: 'node {node} got {signal} and still runs after {ms} ms: its app seems to handle that signal; SIGKILL cannot be handled',
  },
  LIMPET_BAD_COMMAND: {
    fault: 'operator',
    retryable: false,
    status: 400,
    text: 'the cluster did not carry out the command: {why}',
  },
  LIMPET_SESSION_OPTION: { fault: 'app', retryable: false, status: null, text: 'session(): {problems}' },
  LIMPET_UPDATE_ASYNC: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: 'the function given to req.session.update() is asynchronous, so its changes were discarded: await first, then change the session in one step',
  },
  LIMPET_ROUTE_LOCKED: {
    fault: 'client',
    retryable: true,
    status: 503,
    text: 'another request of this session has locked this route for {ms} ms, or too many requests wait for it: this one was not started',
  },
  LIMPET_RESERVED_NAME: {
    fault: 'app',
    retryable: false,
    status: 500,
    text: '"{name}" cannot be a session attribute: the name {why}; choose another',
  },
  LIMPET_HANDED_OVER: {
    fault: 'cluster',
    retryable: false,
    status: 502,
    text: 'the session moved to another node while this request ran: its change may have been saved; look before you repeat it',
  },
  LIMPET_MOVED: {
    fault: 'cluster',
    retryable: true,
    status: 421,
    text: 'the session moved to another node before it was loaded: nothing was executed here, and the request is sent there',
  },
  LIMPET_REPEATED: {
    fault: 'cluster',
    retryable: false,
    status: 502,
    text: 'another attempt of this request has already been carried out: its change is not made again',
  },
  LIMPET_RUN_INVALID: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the variable {variable} is for processes that limpet starts, and cannot be read here: remove it from the environment',
  },
  LIMPET_NO_SUPERVISOR: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'no supervisor has answered on {path} within {ms} ms: the worker ends',
  },
  LIMPET_GATE_BYPASSED: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'under Node {version}, a response would leave before its session is stored, so Limpet does not run the app: use an earlier Node or a later Limpet, or remove a preload that changes how node:http writes',
  },
  LIMPET_APP_AMBIGUOUS: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the app has a server on loopback at port {local}, another at port {other}, and none on PORT, so Limpet cannot tell which one is the site: start it with --app-port {other} or --app-port {local}',
  },
  LIMPET_APP_TLS: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'the app listens with {module} on port {port}, but behind limpet it is reached over plain HTTP/1.1: use http.createServer here (the balancer can speak TLS to the clients)',
  },
  LIMPET_APP_CLUSTER: {
    fault: 'app',
    retryable: false,
    status: null,
    text: 'the app calls fork() of node:cluster, which an app that Limpet loads cannot do: start it with --as-is',
  },
  LIMPET_COMMAND_PORT: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'another program listens on port {port}, which is meant for the command: end that program, or give the command another port. For a server that the command does not run itself, such as a container, use --upstream',
  },
  LIMPET_COMMAND_DAEMON: {
    fault: 'operator',
    retryable: false,
    status: null,
    text: 'the command has put a process into the background and exited, but its server has to stay in the foreground: turn its daemon mode off',
  },
} as const satisfies Record<string, ErrorEntry>;

export type ErrorCode = keyof typeof errorTable;

/** An error of the table. `code` is stable; `detail` holds the values that fill the text. */
export class LimpetError extends Error {
  readonly code: ErrorCode;
  readonly detail: Readonly<Record<string, string | number>>;
  /** Frameworks respond with this status to an uncaught error. It is writable because Koa assigns it and would crash otherwise. */
  status: number;

  constructor(code: ErrorCode, detail: Readonly<Record<string, string | number>> = {}, cause?: unknown) {
    const isLimitUnknown = code === 'LIMPET_DEADLINE' && detail.ms === undefined;
    const text: string = isLimitUnknown ? 'no answer in time: {what}' : errorTable[code].text;
    super(
      text.replace(/\{(\w+)\}/g, (_, name: string) => String(detail[name] ?? `{${name}}`)),
      cause === undefined ? undefined : { cause },
    );
    this.name = 'LimpetError';
    this.code = code;
    this.detail = detail;
    this.status = this.entry.status ?? 500;
  }

  get entry(): ErrorEntry {
    return errorTable[this.code];
  }
}

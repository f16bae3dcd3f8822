import type { AffinityRequest, AffinityResponse, HeaderLookup, SipKey } from '@limpet/core';
import { mcpHeader } from '@limpet/core';
import { type AffinityKey, affinityDigest } from './affinity-keys.ts';

/**
 * Affinity for protocols in which one connection consists of many requests, and only the process that opened it knows its id. Their
 * clients often keep no cookies, so only this id links the requests. It takes precedence over every stickiness method.
 *
 * | protocol | the id is issued | and sent |
 * | --- | --- | --- |
 * | engine.io (socket.io) | in the body: `0{"sid":"…"` | `?EIO=4&sid=…` |
 * | MCP, Streamable HTTP | in the header `Mcp-Session-Id` | in the same header |
 * | MCP, HTTP with SSE | in the first event: `data: /messages?sessionId=…` | in that query |
 * | SignalR | in the body of `…/negotiate`: `"connectionToken":"…"` | `?id=…` |
 * | SockJS | by the client | `…/123/…/xhr_send` |
 */
export interface ConnectionId {
  readonly protocol: keyof typeof idleMsOf;
  readonly id: string;
}

/** A polling client that has been silent for this long is gone: each of these protocols pings at least twice a minute. */
const pollingIdleMs = 10 * 60_000;
/** MCP needs no pings, and a client may stay open for days between two calls. */
const mcpIdleMs = 7 * 24 * 60 * 60_000;

const idleMsOf = { 'engine.io': pollingIdleMs, mcp: mcpIdleMs, signalr: pollingIdleMs, sockjs: pollingIdleMs };

const queryMarks = ['id=', 'Id=', 'ID=', 'ess', 'ESS', 'EIO='];

/**
 * False: the target names no connection and no session, and opens no connection. It allocates nothing, so that the balancer can ask it of
 * the received bytes of every request.
 */
export function mayNameId(target: Pick<string, 'includes'>): boolean {
  if (target.includes('/xhr') || target.includes('/eventsource') || target.includes('/negotiate')) return true;
  if (target.includes('?')) for (const mark of queryMarks) if (target.includes(mark)) return true;
  return false;
}

type Patterns = readonly (readonly [ConnectionId['protocol'], RegExp])[];

const inTarget: Patterns = [
  ['engine.io', /^(?=.*[?&]EIO=).*?[?&]sid=([\w-]{1,128})(?:&|$)/],
  ['mcp', /[?&]session_?id=([\w-]{8,128})(?:&|$)/i],
  ['signalr', /[?&]id=([\w-]{22})(?:&|$)/],
  ['sockjs', /\/\d{1,3}\/([\w-]{8,128})\/(?:xhr|xhr_send|xhr_streaming|eventsource)(?:\?|$)/],
];

/** Each pattern includes the character after the id, because the body may arrive in pieces. */
const inBody: Patterns = [
  // Version 3 of the protocol begins with the packet length. The second form is that of JSONP polling.
  ['engine.io', /^(?:\d{1,6}:)?0\{"sid":"([\w-]{1,128})"/],
  ['engine.io', /^___eio\[\d+\]\("(?:\d{1,6}:)?0\{\\"sid\\":\\"([\w-]{1,128})\\"/],
  ['mcp', /^event: ?endpoint\r?\n(?:id:.*\r?\n)?data: ?\S*[?&]session_?id=([\w-]{8,128})[\s&]/im],
  ['signalr', /"connectionToken":"([\w-]{22})"/],
  // Version 0 of the negotiation has no token.
  ['signalr', /^(?!.*"negotiateVersion":[1-9]).*"connectionId":"([\w-]{22})".*"availableTransports"/],
];

/** The id is within this many bytes from the start of the body. */
export const openingBytes = 512;

function findIn(text: string, patterns: Patterns): ConnectionId | null {
  for (const [protocol, pattern] of patterns) {
    const id = pattern.exec(text)?.[1];
    if (id !== undefined) return { protocol, id };
  }
  return null;
}

/** The MCP session that a request names, or that a response issues or repeats. */
export function connectionInHeaders(message: HeaderLookup): ConnectionId | null {
  const id = message.header(mcpHeader);
  return id === undefined || id === '' ? null : { protocol: 'mcp', id };
}

/** The connection that a request may belong to. Other apps use the same parameters, so the id counts only once it is pinned. */
export const connectionOf = (request: AffinityRequest): ConnectionId | null =>
  connectionInHeaders(request) ?? (request.isPlainTarget === true ? null : findIn(request.target, inTarget));

/** Whether the start of the response body may contain the id of a new connection. */
export function opensConnection(request: AffinityRequest, response: AffinityResponse): boolean {
  if (response.isEventStream === true) return true;
  return (
    request.isPlainTarget !== true && /[?&]EIO=|\/negotiate(?:\?|$)/.test(request.target) && !connectionOf(request)
  );
}

/** Reads the connection id from the start of a response body; null if it has none so far. */
export const openedConnection = (body: string): ConnectionId | null => findIn(body, inBody);

export const connectionAffinityKey = (rankKey: SipKey, pool: string, { protocol, id }: ConnectionId): AffinityKey => ({
  by: 'connection',
  key: affinityDigest(rankKey, pool, 'connection', id),
  names: null,
  address: null,
  isArithmetic: false,
  idleMs: idleMsOf[protocol],
});

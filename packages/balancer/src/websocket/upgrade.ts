import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { endAfter } from '../connection/exceptions.ts';
import { pageWithHeaders } from '../http/configured-headers.ts';
import { sendPage } from '../http/downstream.ts';
import { PrivateDownstream } from '../http/maintenance.ts';
import { type Page, renderPage } from '../http/page.ts';
import { emptyBody } from '../http/request-body.ts';
import { buildRequestHead, type RequestHead, rawHeadOf } from '../http/request-head.ts';
import { recordRequest } from '../proxy/handle-request.ts';
import { ProxyRequest } from '../proxy/request.ts';
import type { BalancerContext } from '../proxy/route-request.ts';
import { ownRouteOf, routeRequest } from '../proxy/route-request.ts';
import type { ResponseStats } from '../telemetry/traffic.ts';
import { WebSocketUpgrade } from './handshake.ts';

const keyPattern = /^[+/0-9A-Za-z]{22}==$/;

/** What becomes of an upgrade request. `plain`: serve it as an ordinary request, without the upgrade. */
export type UpgradeResult = 'plain' | 'handled';

type UpgradeDecision =
  | { readonly kind: 'plain' }
  | { readonly kind: 'page'; readonly page: Page }
  | { readonly kind: 'forward'; readonly head: RequestHead };

/** Answers an upgrade request: a WebSocket goes to the worker of its session, and any other offer is ignored (RFC 9110 §7.8). */
export function upgrade(
  context: BalancerContext,
  request: IncomingMessage,
  socket: Socket,
  early: Buffer,
): UpgradeResult {
  const decision = decideUpgrade(context, request);
  if (decision.kind === 'plain') return 'plain';
  // The client left while earlier requests ran, so no 'close' event will follow.
  if (socket.destroyed) return 'handled';
  const client = new WebSocketUpgrade(request, socket, early, context.responses.begin());
  const beganMs = performance.now();
  const record = (response: ResponseStats, routed: ProxyRequest | null): void =>
    recordRequest(context, { logged: rawHeadOf(request) }, response, routed, beganMs);
  if (decision.kind === 'page') {
    const page = pageWithHeaders(decision.page, context.cluster.settings, socket instanceof TLSSocket);
    sendPage(client.down, page, request.method === 'HEAD');
    record(client.down, null);
  } else forwardUpgrade(context, decision.head, client, record).catch((error) => endAfter(error, socket));
  return 'handled';
}

/** False if the Upgrade header is to be ignored. */
export const isUpgrade = (context: BalancerContext, request: IncomingMessage): boolean =>
  decideUpgrade(context, request).kind !== 'plain';

function decideUpgrade({ cluster, tunnels, refusals }: BalancerContext, request: IncomingMessage): UpgradeDecision {
  const { settings } = cluster;
  const accept = request.headers.accept ?? '';
  const busy = { accept, outcome: 'not-executed', retryAfter: 1 } as const;
  if (settings === null) return { kind: 'page', page: renderPage('LIMPET_NO_NODE', busy) };
  const head = buildRequestHead(rawHeadOf(request), settings);
  if (head.kind === 'options') return { kind: 'plain' };
  if (head.kind === 'refused') {
    if (head.limit !== undefined) refusals.record(head.limit);
    const detail = { what: head.what, method: head.what };
    return { kind: 'page', page: renderPage(head.code, { accept, detail }) };
  }
  // Answered by this process, with or without the upgrade.
  if (ownRouteOf(head, settings.healthPath) !== null) return { kind: 'plain' };
  // In maintenance mode, a visitor gets the same response as to any other request.
  const admitted = settings.maintenance === null ? head : settings.maintenance.admit(head);
  if (admitted === null) return { kind: 'plain' };
  // HTTP/1.0 has no upgrades: what looks like one is ignored (RFC 9110 §7.8).
  if (request.httpVersion === '1.0') return { kind: 'plain' };
  if (!head.upgrade.includes('websocket') || head.upgrade.includes('h2c')) return { kind: 'plain' };
  const why = explainRefusal(head);
  if (why !== null) {
    return { kind: 'page', page: renderPage('LIMPET_BAD_REQUEST', { accept, detail: { what: why } }) };
  }
  if (soleValueOf(head, 'sec-websocket-version') !== '13') {
    return { kind: 'page', page: renderPage('LIMPET_WEBSOCKET_VERSION', { accept }) };
  }
  if (tunnels.isFull) return { kind: 'page', page: renderPage('LIMPET_OVERLOADED', busy) };
  return { kind: 'forward', head: admitted };
}

async function forwardUpgrade(
  context: BalancerContext,
  head: RequestHead,
  client: WebSocketUpgrade,
  record: (response: ResponseStats, request: ProxyRequest | null) => void,
): Promise<void> {
  const releaseTunnel = context.tunnels.tryAcquire();
  let releaseConnection: (() => void) | null = null;
  let isOpen = false;
  const down = context.cluster.settings?.maintenance ? new PrivateDownstream(client.down) : client.down;
  const request = new ProxyRequest(context, head, emptyBody, down, () => {
    releaseTunnel?.();
    releaseConnection?.();
    if (isOpen) context.traffic.lastEndMs = performance.now();
    else record(client.down, request);
  });
  request.upgrade = client;
  client.onOpen = () => {
    isOpen = true;
    // A tunnel does not count against the session's request limit, or thirty open tabs would lock their user out.
    request.sessionPermit?.leave();
    record({ status: 101, sinceMs: performance.now(), bytes: 0 }, request);
  };
  releaseConnection = await context.budget.acquire(request.settings.deadlineMs);
  if (releaseConnection === null) request.end(request.giveUp('LIMPET_OVERLOADED'));
  else routeRequest(context, request);
}

/** Why the upgrade is refused, or null. The checks are strict because a tunnel's bytes are not inspected (WebSocket smuggling). */
function explainRefusal(head: RequestHead): string | null {
  if (head.upgrade.length !== 1) return 'a websocket request names no other protocol';
  if (head.method !== 'GET') return 'a websocket begins with GET';
  if (head.framing.kind !== 'none') return 'a websocket request has no body';
  if (!keyPattern.test(soleValueOf(head, 'sec-websocket-key') ?? '')) return 'the Sec-WebSocket-Key';
  return null;
}

/**
 * The value of a line that the worker will get, if it is the only one of its name. Not as Node read it: a client can have
 * `Connection` take the line away, and the worker would see another handshake than was checked here.
 */
function soleValueOf({ lines }: RequestHead, name: string): string | null {
  const values = lines.all(name);
  return values.length === 1 ? (values[0] ?? null) : null;
}

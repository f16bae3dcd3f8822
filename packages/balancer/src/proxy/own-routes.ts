import { familyOf, httpsPort, type PinTarget, parsePinLink, type SessionFamily } from '@limpet/core';
import { type OwnResponse, sendPage } from '../http/downstream.ts';
import { renderPage } from '../http/page.ts';
import type { RequestHead } from '../http/request-head.ts';
import { findSession } from '../rules/find-session.ts';
import { affinityRequestOf, choiceInputsNow } from '../state/affinity-request.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { BalancerContext } from './route-request.ts';

/** The health check for an outer load balancer. It is public, so it reveals nothing but readiness. */
export function serveHealth({ method }: RequestHead, isServing: boolean, down: OwnResponse): void {
  const isAllowed = method === 'GET' || method === 'HEAD';
  const text = !isAllowed ? 'GET or HEAD\n' : isServing ? 'ok\n' : 'not ready\n';
  const lines = ['Content-Type', 'text/plain; charset=utf-8', 'Content-Length', String(text.length)];
  if (!isAllowed) lines.push('Allow', 'GET, HEAD');
  down.head(!isAllowed ? 405 : isServing ? 200 : 503, '', [...lines, 'Cache-Control', 'no-store']);
  if (method !== 'HEAD') down.write(Buffer.from(text));
  down.end();
}

/**
 * Redirects to the same URL over HTTPS. A 308 keeps the method and body (RFC 9110 §15.4.9). Only the request's validated host is used, so
 * this is not an open redirect.
 */
export function sendRedirect(
  { host, path }: Pick<RequestHead, 'host' | 'path'>,
  port: number,
  down: OwnResponse,
): void {
  const name = host.replace(/:[0-9]+$/, '');
  const place = port === httpsPort ? name : `${name}:${port}`;
  down.head(308, '', ['Location', `https://${place}${path}`, 'Content-Length', '0', 'Cache-Control', 'no-store']);
  down.end();
}

/**
 * Moves the user's session to the target of a signed pin link, and responds when the move is done. A user without a session can be pinned
 * to a version, but not to a node. In a pool, the pin lasts until the user follows a `home` link.
 */
export async function servePinLink(
  { cluster, pools, moveUser }: BalancerContext,
  head: RequestHead,
  accept: string,
  down: OwnResponse,
): Promise<void> {
  const { settings } = cluster;
  const refuse = (code: 'LIMPET_LINK_ENDED' | 'LIMPET_LINK_TOO_EARLY' | 'LIMPET_LINK_CLOSED') =>
    sendPage(down, renderPage(code, { accept, sitePages: settings?.sitePages }), head.method === 'HEAD');
  const [path = ''] = head.path.split('?');
  const link = settings === null ? null : parsePinLink(path, settings.macKeys, Date.now());
  if (settings === null || link === null) return refuse('LIMPET_LINK_ENDED');
  const { to } = link;
  const affinityRequest = affinityRequestOf(head);
  if (to.kind === 'upstream') {
    const pinned = pools.pinByLink(to.name, head.host, affinityRequest);
    return pinned === null ? refuse('LIMPET_LINK_CLOSED') : redirectToStart(down, pinned.cookies, pinned.path);
  }
  if (!exists(to, cluster)) return refuse('LIMPET_LINK_ENDED');
  const released = to.kind === 'home' ? pools.release(affinityRequest) : [];
  const session = findSession(head.sessionHeader, head.cookie, settings);
  if (session === null) {
    if (to.kind === 'node') return refuse('LIMPET_LINK_TOO_EARLY');
    const pin = to.kind === 'version' ? settings.versions.pin(affinityRequest, to.name, choiceInputsNow()) : null;
    return redirectToStart(down, [...released, ...(pin === null ? [] : [pin])]);
  }
  const family = familyOf(session);
  moveUser(family, to);
  if (await cluster.until(() => hasArrived(family, to, cluster), settings.deadlineMs))
    return redirectToStart(down, released);
  const page = renderPage('LIMPET_NO_NODE', {
    accept,
    sitePages: settings?.sitePages,
    method: head.method,
    outcome: 'unknown',
    retryAfter: 1,
  });
  sendPage(down, page, head.method === 'HEAD');
}

function exists(to: PinTarget, { view, settings }: ClusterState): boolean {
  if (to.kind === 'version') return settings?.versions.versionSlotOf(to.name) != null;
  return to.kind === 'home' || (to.kind === 'node' && view?.members[to.name] !== undefined);
}

/** Whether the view by which requests are routed contains the move. */
function hasArrived(family: SessionFamily, to: PinTarget, { view, settings }: ClusterState): boolean {
  const pin = view?.homing?.exceptions.find((one) => one.family === family);
  if (to.kind === 'home') return pin === undefined;
  if (to.kind === 'node') return pin?.node === to.name;
  return pin?.node === null && pin.arm === settings?.versions.versionSlotOf(to.name);
}

/** Redirects to the start page. No earlier request of the user is repeated. */
function redirectToStart(down: OwnResponse, cookies: readonly string[], path = '/'): void {
  const lines = ['Location', path, 'Content-Length', '0', 'Cache-Control', 'no-store'];
  down.head(303, '', [...lines, ...cookies.flatMap((cookie) => ['Set-Cookie', cookie])]);
  down.end();
}

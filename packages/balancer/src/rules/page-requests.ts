import type { AffinityRequest } from '@limpet/core';

// How a request relates to a page in a browser, which decides its version while a deploy keeps an old one.

const embedded = ['iframe', 'frame', 'fencedframe', 'embed', 'object'];

/**
 * - `page-load`: the browser replaces a tab's page. A form's POST is not one, because the old page has made it.
 * - `in-page`: any other request of a browser.
 * - `no-page`: a request of another program.
 *
 * Browsers send the Sec-Fetch headers only over HTTPS and to localhost, and not with a WebSocket.
 */
export function classifyRequest(request: AffinityRequest): 'page-load' | 'in-page' | 'no-page' {
  const destination = request.header('sec-fetch-dest');
  // The page of a prefetch may never be shown.
  const isShown =
    request.method === 'GET' && (request.header('sec-purpose') ?? request.header('purpose')) === undefined;
  if (destination !== undefined) {
    // A navigation that a service worker passes on keeps its mode, but not its destination.
    const isNavigation = destination === 'document' || request.header('sec-fetch-mode') === 'navigate';
    return isShown && isNavigation && !embedded.includes(destination) ? 'page-load' : 'in-page';
  }
  // Turbo and similar libraries ask for HTML, too, but only the browser itself sends this header.
  if (isShown && request.header('upgrade-insecure-requests') !== undefined) return 'page-load';
  if ((request.header('referer') ?? request.header('origin')) !== undefined) return 'in-page';
  // With `Referrer-Policy: no-referrer`, which is helmet's default, only this tells a page's GET from another program's.
  return request.header('user-agent')?.startsWith('Mozilla/') ? 'in-page' : 'no-page';
}

/** Whether a page writes to its own origin. Such a request has all of the browser's cookies, and no cache or asset host is on its way. */
export const isWriteOfPage = (request: AffinityRequest): boolean =>
  request.method !== 'GET' &&
  request.method !== 'HEAD' &&
  (request.header('sec-fetch-site') ?? 'same-origin') === 'same-origin';

const assetDestination = /^(?:script|style|font|image|audio|video|track|manifest|(?:shared)?worker|\w+worklet|json)$/;
const assetPath = /^[^?]*\.(?:[cm]?js|css|map|wasm|woff2?|[ot]tf|svg|png|jpe?g|gif|webp|avif)(?:\?|$)/i;

/** Whether the request is for a file of a build, which only one version may have. */
export function isAssetRequest(request: AffinityRequest): boolean {
  if (request.method !== 'GET' && request.method !== 'HEAD') return false;
  if (assetDestination.test(request.header('sec-fetch-dest') ?? '')) return true;
  // The path of a page may look like a file, too: /packages/chart.js.
  const wantsPage =
    request.header('accept')?.includes('text/html') === true || request.header('hx-request') !== undefined;
  return !wantsPage && assetPath.test(request.target);
}

/** The server of a single-page app responds to every unknown path with its page. */
export const isAssetMissing = (status: number, contentType: string | undefined): boolean =>
  status === 404 || (status === 200 && /^text\/html\b/i.test(contentType ?? ''));

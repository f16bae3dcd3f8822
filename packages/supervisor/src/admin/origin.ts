import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';

/**
 * DNS rebinding: a page of evil.example whose name is made to point at 127.0.0.1 could read this port with the
 * visitor's browser. Such a request carries that name as its host; addresses and loopback names cannot be rebound.
 */
export function isOwnHost(header: string | undefined, configured: string): boolean {
  const match = /^(\[[0-9a-f:.]+\]|[^:[\]]+)(?::\d{1,5})?$/i.exec(header ?? '');
  const name = match?.[1]?.toLowerCase();
  if (name === undefined) return false;
  if (name.startsWith('[')) return isIP(name.slice(1, -1)) === 6;
  return isIP(name) !== 0 || name === 'localhost' || name.endsWith('.localhost') || name === configured.toLowerCase();
}

/**
 * Cross-site requests: a page of any site can have its visitor's browser send them here. Browsers say so in `Origin`, or in
 * `Sec-Fetch-Site` where they send no origin; programs that are no browsers send neither.
 */
export function isSameSite(headers: IncomingHttpHeaders): boolean {
  const { origin, host, 'sec-fetch-site': site } = headers;
  if (site !== undefined && site !== 'same-origin' && site !== 'none') return false;
  return origin === undefined || (URL.canParse(origin) && new URL(origin).host === host?.toLowerCase());
}

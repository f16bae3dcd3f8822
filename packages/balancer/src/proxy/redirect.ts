import type { Downstream } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';

const httpsPort = 443;

/**
 * Redirects to the same URL over HTTPS. A 308 keeps the method and body (RFC 9110 §15.4.9). Only the request's validated host is used, so
 * this is not an open redirect.
 */
export function sendRedirect({ host, path }: Pick<RequestHead, 'host' | 'path'>, port: number, down: Downstream): void {
  const name = host.replace(/:[0-9]+$/, '');
  const place = port === httpsPort ? name : `${name}:${port}`;
  down.head(308, '', ['Location', `https://${place}${path}`, 'Content-Length', '0', 'Cache-Control', 'no-store']);
  down.end();
}

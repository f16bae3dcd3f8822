import type { Downstream } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';

/** The port that an https address means when it names none. */
const httpsPort = 443;

/**
 * Tells a client that spoke plain HTTP the same address over TLS (308: the same method and body again, RFC 9110 §15.4.9). The host is the
 * one that the client itself has asked, its form has been looked at, and nothing else in the request can choose another:
 * a link cannot send anybody elsewhere.
 */
export function sendRedirect({ host, path }: Pick<RequestHead, 'host' | 'path'>, port: number, down: Downstream): void {
  const name = host.replace(/:[0-9]+$/, '');
  const place = port === httpsPort ? name : `${name}:${port}`;
  down.head(308, '', ['Location', `https://${place}${path}`, 'Content-Length', '0', 'Cache-Control', 'no-store']);
  down.end();
}

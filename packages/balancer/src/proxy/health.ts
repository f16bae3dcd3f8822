import type { Downstream } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';

/** Ignores the query string. */
export const isHealthRequest = (path: string, healthPath: string | null): boolean =>
  healthPath !== null && (path === healthPath || path.startsWith(`${healthPath}?`));

/** The health check for an outer load balancer. It is public, so it reveals nothing but readiness. */
export function serveHealth({ method }: RequestHead, isServing: boolean, down: Downstream): void {
  const isAsked = method === 'GET' || method === 'HEAD';
  const text = !isAsked ? 'GET or HEAD\n' : isServing ? 'ok\n' : 'not ready\n';
  const lines = ['Content-Type', 'text/plain; charset=utf-8', 'Content-Length', String(text.length)];
  if (!isAsked) lines.push('Allow', 'GET, HEAD');
  down.head(!isAsked ? 405 : isServing ? 200 : 503, '', [...lines, 'Cache-Control', 'no-store']);
  if (method !== 'HEAD') down.write(Buffer.from(text));
  down.end();
}

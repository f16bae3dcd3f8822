import type { Downstream } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';
import { pathStartsWith, type RequestPath } from '../http/request-path.ts';

/** Ignores the query string. */
export function isHealthRequest(head: RequestPath, healthPath: string | null): boolean {
  if (healthPath === null || !pathStartsWith(head, healthPath)) return false;
  return head.path.length === healthPath.length || head.path[healthPath.length] === '?';
}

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

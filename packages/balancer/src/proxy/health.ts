import type { Downstream } from '../http/downstream.ts';
import type { RequestHead } from '../http/request-head.ts';

/** Whether the request asks at the health path, whatever its query. */
export const isHealthRequest = (path: string, healthPath: string | null): boolean =>
  healthPath !== null && (path === healthPath || path.startsWith(`${healthPath}?`));

/** Tells a balancer in front whether requests are served here, and nothing else: whoever sees it may be anyone. */
export function serveHealth({ method }: RequestHead, isServing: boolean, down: Downstream): void {
  const isAsked = method === 'GET' || method === 'HEAD';
  const text = !isAsked ? 'GET or HEAD\n' : isServing ? 'ok\n' : 'not ready\n';
  const lines = ['Content-Type', 'text/plain; charset=utf-8', 'Content-Length', String(text.length)];
  if (!isAsked) lines.push('Allow', 'GET, HEAD');
  down.head(!isAsked ? 405 : isServing ? 200 : 503, '', [...lines, 'Cache-Control', 'no-store']);
  if (method !== 'HEAD') down.write(Buffer.from(text));
  down.end();
}

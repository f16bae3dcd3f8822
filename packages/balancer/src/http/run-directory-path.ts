import type { RequestHead } from './request-head.ts';

/** Also if the app decodes a path twice. */
const percentEscape = /%(?:25)*([0-9a-f]{2})/gi;
/** Tomcat and Jetty cut a segment off at a semicolon. */
const segment = /[/\\]\.limpet(?:[/\\;#?]|$)/i;

/**
 * Whether the path has a segment `.limpet`, in any spelling. That is the default run directory, with the keys, the admin token and the
 * app's output, and an app that serves its own folder would give it away.
 */
export function namesRunDirectory(head: Pick<RequestHead, 'path' | 'pathBytes'>): boolean {
  // The fast lane's path stays bytes for most requests.
  const target = head.pathBytes ?? head.path;
  if (!target.includes('%') && !target.includes('.l') && !target.includes('.L')) return false;
  const [path = ''] = head.path.split('?', 1);
  return segment.test(path.replace(percentEscape, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16))));
}

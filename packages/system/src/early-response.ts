import type { IncomingMessage } from 'node:http';

/**
 * Call before the response finishes, for a request whose body is still being read. If its reader has so far taken only buffered bytes,
 * Node would take the body for unread, discard its rest, and end it as if it were whole.
 */
export function keepRequestBody(request: IncomingMessage): void {
  (request as IncomingMessage & { _consuming: boolean })._consuming = true;
}

import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { IncomingMessage } from 'node:http';
import { isFromLocalProgram } from './internal-head.ts';

/** Which address of X-Forwarded-For, counted from its end, SvelteKit's server takes for the client's. Null if it does not read that header. */
function readForwardedDepth({ ADDRESS_HEADER: header, XFF_DEPTH: depth } = process.env): number | null {
  return header?.toLowerCase() === 'x-forwarded-for' ? Math.max(1, Number.parseInt(depth ?? '', 10) || 1) : null;
}

/** Calls `warn` once, if a request has more addresses than SvelteKit expects. Call it when the app has loaded its variables. */
export function watchAddressHeader(warn: (text: string) => void): void {
  const depth = readForwardedDepth();
  if (depth === null) return;
  const channel = 'http.server.request.start';
  let hasWarned = false;
  const onRequest = (started: unknown): void => {
    const { request } = started as { readonly request: IncomingMessage };
    if (
      hasWarned ||
      isFromLocalProgram(request) ||
      String(request.headers['x-forwarded-for']).split(',').length <= depth
    )
      return;
    hasWarned = true;
    // Node 20 skips the next subscriber if one leaves while a message is published.
    queueMicrotask(() => unsubscribe(channel, onRequest));
    warn(
      "with ADDRESS_HEADER, SvelteKit may take your proxy's address for every user's, because Limpet adds that address to X-Forwarded-For. Remove the variable: Limpet gives the app the client's address",
    );
  };
  subscribe(channel, onRequest);
}

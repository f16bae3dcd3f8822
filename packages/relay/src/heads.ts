import type { IncomingMessage } from 'node:http';
import {
  HeaderLines,
  type OutgoingRequest,
  type ResponseHandler,
  type ResponseHead,
  reverseUrl,
} from '@limpet/balancer/client';

/** The pool writes these itself, in the places where the balancer has put them. */
const poolLine = /^(?:host|connection|content-length|transfer-encoding)$/i;
const noLines = HeaderLines.ofList([]);

/** The request as the worker has got it. The balancer has checked its lines, and the worker has removed the internal ones. */
export function outgoingRequestOf(
  { method = '', url = '', headers, rawHeaders }: IncomingMessage,
  body: OutgoingRequest['body'],
  needsNewConnection: boolean,
  handler: ResponseHandler,
): OutgoingRequest {
  let lastLines = '';
  for (let at = 0; at < rawHeaders.length; at += 2)
    if (!poolLine.test(rawHeaders[at] ?? '')) lastLines += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  const head = { method, path: url, host: headers.host ?? '', lines: noLines };
  return { head, requestId: null, lastLines, body, timeoutMs: 0, needsNewConnection, handler };
}

/** The head of an upgrade, as the worker has got it. */
export function formatHandshake({ method, url, rawHeaders }: IncomingMessage): string {
  let text = `${method} ${url} HTTP/1.1\r\n`;
  for (let at = 0; at < rawHeaders.length; at += 2) text += `${rawHeaders[at]}: ${rawHeaders[at + 1]}\r\n`;
  return `${text}\r\n`;
}

/** The names under which a command may know its own address. */
const ownNames = ['localhost', '127.0.0.1', '[::1]', '0.0.0.0', '[::]'];

/** The lines for the balancer, alternating name and value. A redirect to the command's own `port` leads to the site instead. */
export function responseLines(head: ResponseHead, req: IncomingMessage, port: number): string[] {
  const lines = [...head.lines];
  if (head.status !== 200 && head.fields.has('location')) {
    for (let at = 0; at < lines.length; at += 2)
      if (lines[at]?.toLowerCase() === 'location') lines[at + 1] = toPublicUrl(lines[at + 1] ?? '', req, port);
  }
  if (head.fields.has('content-disposition')) {
    // Node spoils the bytes beyond ASCII of a file name that comes after the length.
    const at = lines.findIndex((part, at) => at % 2 === 0 && part.toLowerCase() === 'content-length');
    if (at >= 0) lines.push(...lines.splice(at, 2));
  }
  return lines;
}

function toPublicUrl(url: string, { headers }: IncomingMessage, port: number): string {
  if (!url.includes(`:${port}`)) return url;
  const { host = '', 'x-forwarded-host': outer = host, 'x-forwarded-proto': protocol } = headers;
  // A framework may combine the visitor's protocol with its own address, as Next does.
  const isSecure = /^https:/i.test(url);
  return reverseUrl(url, {
    client: { isSecure: protocol === 'https', host: String(outer), prefix: '' },
    upstream: { isSecure, host, prefix: '' },
    addresses: ownNames.map((name) => `${name}:${port}`),
  });
}

/** Node has no public way to send an interim response with any status and lines. */
export function formatInterim({ status, statusText, lines }: ResponseHead): string {
  const fields = lines.map((part, at) => part + (at % 2 === 0 ? ': ' : '\r\n'));
  return `HTTP/1.1 ${status} ${statusText}\r\n${fields.join('')}\r\n`;
}

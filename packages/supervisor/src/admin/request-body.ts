import type { IncomingMessage } from 'node:http';
import { LimpetError } from '@limpet/core';

const bytesMax = 4_096;

/**
 * The JSON of a request; null when it has no body. A form of another site can send text, but not this type without a CORS preflight.
 * Rejects with LIMPET_ADMIN_BODY, LIMPET_BODY_TOO_LARGE or LIMPET_BAD_REQUEST.
 */
export async function readBody(req: IncomingMessage): Promise<unknown> {
  const parts: Buffer[] = [];
  let bytes = 0;
  // Otherwise the connection would be destroyed before the error response is sent.
  for await (const part of req.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > bytesMax) throw new LimpetError('LIMPET_BODY_TOO_LARGE');
    parts.push(part);
  }
  if (bytes === 0) return null;
  if (!/^application\/json *(?:;|$)/i.test(req.headers['content-type'] ?? ''))
    throw new LimpetError('LIMPET_ADMIN_BODY');
  try {
    return JSON.parse(Buffer.concat(parts).toString());
  } catch {
    throw new LimpetError('LIMPET_BAD_REQUEST', { what: 'the body is not valid JSON' });
  }
}

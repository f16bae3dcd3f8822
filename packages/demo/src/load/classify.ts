import type { CounterEffect, RequestResult } from './history.ts';

/** The common form of responses from autocannon and fetch. */
export interface LoadResponse {
  readonly status: number;
  readonly body: string;
  readonly outcome: string | null;
}

export function classifyResponse(effect: CounterEffect, response: LoadResponse): RequestResult {
  if (response.status >= 200 && response.status < 300) return readCounter(effect, response.body);
  if (response.outcome === 'not-executed') return { kind: 'refused' };
  if (response.outcome === 'executed') return { kind: 'ran', effect };
  if (response.outcome !== null || response.status >= 500) return { kind: 'uncertain', effect };
  return { kind: 'refused' };
}

function readCounter(effect: CounterEffect, body: string): RequestResult {
  const read = parse(body);
  if (typeof read !== 'object' || read === null) return { kind: 'uncertain', effect };
  const { marker, counter, node } = read as Record<string, unknown>;
  if (typeof counter !== 'number' || (typeof marker !== 'string' && marker !== null))
    return { kind: 'uncertain', effect };
  return { kind: 'answered', effect, marker, counter, node: typeof node === 'string' ? node : null };
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

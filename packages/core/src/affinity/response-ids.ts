import type { Stickiness } from '../upstreams/pool.ts';
import type { AffinityResponse } from './affinity-request.ts';

export function sessionIdsFromResponse(
  method: Extract<Stickiness, { readonly kind: 'learn' | 'route' }>,
  response: AffinityResponse,
  nowMs: number,
): readonly string[] {
  const { cookie } = method;
  const header = method.kind === 'learn' ? method.header : null;
  const named = header === null ? undefined : response.header(header.toLowerCase());
  const ids = cookiesSet(response, nowMs).flatMap(({ name, value }) => (name === cookie ? value : []));
  return [...ids, named ?? ''].filter((id) => id !== '');
}

/** The cookies that a response sets, without those that it deletes. */
export const cookiesSet = ({ setCookies }: AffinityResponse, nowMs: number): readonly SetCookie[] =>
  setCookies.flatMap((line) => readSetCookie(line, nowMs) ?? []);

interface SetCookie {
  readonly name: string;
  readonly value: string;
}

function readSetCookie(line: string, nowMs: number): SetCookie | null {
  const [pair = '', ...attributes] = line.split(';');
  const equals = pair.indexOf('=');
  if (equals < 0 || hasEnded(attributes, nowMs)) return null;
  return { name: pair.slice(0, equals).trim(), value: pair.slice(equals + 1).trim() };
}

/** A sign-out sets an expired value that many users share, such as PHP's `deleted`. `Max-Age` takes precedence over `Expires`. */
function hasEnded(attributes: readonly string[], nowMs: number): boolean {
  const attribute = (name: RegExp) => attributes.map((text) => name.exec(text)?.[1]).find(Boolean);
  const maxAge = attribute(/^\s*max-age\s*=\s*(-?\d+)\s*$/i);
  if (maxAge !== undefined) return Number(maxAge) <= 0;
  return Date.parse(attribute(/^\s*expires\s*=\s*(.*)$/i) ?? '') <= nowMs;
}

import type { AffinityRequest, AffinityResponse, HeaderLookup } from './affinity-request.ts';
import { memoized } from './affinity-request.ts';

/** A session id found in a response. */
export interface DetectedId {
  /** The name of its cookie or header. */
  readonly name: string;
  readonly id: string;
}

/** A header with a bearer token and a cookie with the same id are one session. */
const scheme = /^(?:bearer|token)\s+/i;

/** Whether a cookie or header name suggests a session. Other ids may identify a device, an experiment or a build. */
export const isSessionName = (name: string): boolean => /sess|sid|auth|token|login/i.test(name);

/** The names of session ids: `connect.sid`, `PHPSESSID`, `session_id`, `X-Session-Token`. Not `sidebar` or `X-Session-Expires`. */
const idName = /(?:sess(?:ion)?(?:[-_.]?(?:id|key|token))?|sid)$/i;
/** It identifies a connection rather than a user (connection-ids.ts). */
export const mcpHeader = 'mcp-session-id';
const tokenHeader = /^(?:authorization|x-token|(?:x-)?(?:access|auth)-?token)$/;

/** Whether a GET of this target is a long poll of socket.io, which stands for a socket. */
export const isPollTarget = (target: string): boolean => /[?&]EIO=\d.*&sid=/.test(target);

export const isIdName = (name: string): boolean => idName.test(name) && !otherNames.test(name);

/** Whether apps send session ids in a header of this name, and clients send them back. The last letter rules out most names quickly. */
const isIdHeader = (name: string): boolean =>
  'dnsy'.includes(name[name.length - 1] ?? '') && (isIdName(name) || tokenHeader.test(name)) && name !== mcpHeader;

const headerIdMin = 8;
const headerIdMax = 4096;
/** Further cookies of a request are not looked at. */
const cookiesMax = 32;
const parametersMax = 32;

/** Signatures of other cookies, CSRF tokens, and Limpet's own cookies. */
const otherNames = /\.sig$|csrf|xsrf|^(?:__Host-|__Secure-)?limpet-/i;

/**
 * State that is in the cookie itself, for any process to read: JSON in base64 (cookie-session, koa-session, JSON web tokens), iron, and
 * the secure session of Fastify, which has a semicolon between its two parts.
 */
export const isState = (value: string): boolean => /^(?:s%3A|s:)?(?:eyJ|e30|Fe26\.2)|%3B/i.test(value);

const cookieIdMin = 16;
const cookieIdMax = 160;
/** A random id switches between lower case, upper case and digits at least this often. Words, dates and numbers do not. */
const changesMin = 4;
const changesShare = 0.15;
/** One random UUID in about a thousand switches less often. */
const randomUuid = /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/i;

/** Where to go after a sign-in, as in `authjs.callback-url`. The escapes make a URL look random, but many users share it. */
const isAddress = (name: string, value: string): boolean =>
  /^https?(?::|%3A)/i.test(value) || (/^(?:\/|%2F)/i.test(value) && /url|redirect|return|callback/i.test(name));

/** Whether a cookie value looks random. Session ids do, and values that many users share do not. */
export function isLikelyId(name: string, value: string): boolean {
  if (value.length < cookieIdMin || value.length > cookieIdMax) return false;
  if (otherNames.test(name) || isState(value) || isAddress(name, value)) return false;
  let changes = 0;
  let last = 0;
  for (let at = 0; at < value.length; at++) {
    const kind = kindOf(value.charCodeAt(at));
    if (kind === 0) continue;
    if (last !== 0 && kind !== last) changes += 1;
    last = kind;
  }
  return changes >= Math.max(changesMin, value.length * changesShare) || randomUuid.test(value);
}

/** 0: no letter or digit. */
function kindOf(code: number): 0 | 1 | 2 | 3 {
  if (code >= 0x30 && code <= 0x39) return 1;
  if (code >= 0x41 && code <= 0x5a) return 2;
  return code >= 0x61 && code <= 0x7a ? 3 : 0;
}

const none: readonly DetectedId[] = [];

/** For clients that keep no cookies. Runs for every request and rarely finds an id, so that case allocates nothing. */
export function idsInHeaders(message: HeaderLookup): readonly DetectedId[] {
  let found = none;
  for (const name of message.headerNames) {
    const value = isIdHeader(name) ? message.header(name) : undefined;
    if (value === undefined) continue;
    const id = value.replace(scheme, '');
    if (id.length >= headerIdMin && id.length <= headerIdMax) found = [...found, { name, id }];
  }
  return found;
}

/** For clients that keep no cookies, and for WebSockets and event streams, whose headers a page cannot set. */
export function idsInQuery(url: string | undefined): readonly DetectedId[] {
  const query = url === undefined ? undefined : /\?([^#]*)/.exec(url)?.[1];
  if (query === undefined) return none;
  return query.split('&', parametersMax).flatMap((pair) => {
    const [name = '', id = ''] = pair.split('=', 2);
    return isIdName(name) && id.length >= headerIdMin && id.length <= headerIdMax ? { name, id } : [];
  });
}

export const idsInTarget = (request: AffinityRequest): readonly DetectedId[] =>
  request.isPlainTarget === true ? none : idsInQuery(request.target);

/** The ids in a request's headers and cookies. */
export function likelyIdsFromRequest(request: AffinityRequest): readonly string[] {
  const ids = idsInHeaders(request).map(({ id }) => id);
  const cookies = request.header('cookie');
  if (cookies !== undefined) ids.push(...memoized(request.memo, idsInCookies, cookies));
  return ids;
}

function idsInCookies(cookies: string): readonly string[] {
  const ids: string[] = [];
  for (const pair of cookies.split(';', cookiesMax)) {
    const equals = pair.indexOf('=');
    const value = pair.slice(equals + 1).trim();
    if (equals > 0 && isLikelyId(pair.slice(0, equals).trim(), value)) ids.push(value);
  }
  return ids;
}

/** `cookies`: the cookies that the response sets, without those that it deletes. */
export function likelyIdsFromResponse(
  response: AffinityResponse,
  cookies: readonly { readonly name: string; readonly value: string }[],
): readonly DetectedId[] {
  const inHeaders = idsInHeaders(response);
  if (cookies.length === 0) return inHeaders;
  const likely = cookies.filter(({ name, value }) => isLikelyId(name, value));
  return [...likely.map(({ name, value }) => ({ name, id: value })), ...inHeaders];
}

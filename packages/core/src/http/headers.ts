/**
 * The most values returned for one name. A browser may send two (one per path), but a header stuffed with thousands would cost a MAC check
 * for each.
 */
export const cookieValuesMax = 16;

const equals = 0x3d;
const isBlank = (code: number): boolean => code === 0x20 || code === 0x09;

/**
 * Every value of the cookie `name` in a Cookie header, in order, as sent: not percent-decoded, quotes kept. Reads
 * exactly as `parseCookie` of cookie 1.1 does, which is what an app behind Limpet most likely uses, so that both see
 * the same cookie. Linear in the header's length. Source: RFC 6265 §4.2, with the leniency of that package.
 */
export function readCookie(header: string | undefined, name: string): readonly string[] {
  const found: string[] = [];
  if (header === undefined) return found;
  const length = header.length;
  for (let at = 0; at < length && found.length < cookieValuesMax;) {
    const semicolonAt = header.indexOf(';', at);
    const end = semicolonAt === -1 ? length : semicolonAt;
    while (at < end && isBlank(header.charCodeAt(at))) at++;
    if (header.startsWith(name, at)) {
      let valueAt = at + name.length;
      while (valueAt < end && isBlank(header.charCodeAt(valueAt))) valueAt++;
      if (valueAt < end && header.charCodeAt(valueAt) === equals) found.push(sliceTrimmed(header, valueAt + 1, end));
    }
    at = end + 1;
  }
  return found;
}

/**
 * Cuts a part out of `text`, without the spaces and tabs around it. `String.trim` would also strip \v and \xa0, which other parsers keep,
 * and a regular expression would take quadratic time on 16 KiB of spaces.
 */
export function sliceTrimmed(text: string, from: number, to: number): string {
  let start = from;
  let end = to;
  while (start < end && isBlank(text.charCodeAt(start))) start++;
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--;
  return text.slice(start, end);
}

/** Directives that let a shared cache store a response (RFC 9111 §5.2.2), or that apply to shared caches only. */
const forSharedCaches = /^(?:public|s-maxage|proxy-revalidate|private=)/i;
const freshness = /^(?:max-age|immutable|stale-|no-cache)/i;
const keepsOut = /^(?:private|no-store)$/i;

export const directivesOf = (control: string): readonly string[] =>
  (control.match(/(?:[^,"]|"(?:\\.|[^"\\])*")+/g) ?? []).map((directive) => directive.trim()).filter(Boolean);

/** Whether this Cache-Control value lets a shared cache serve the response to other users. */
export function isForSharedCaches(control: string): boolean {
  const directives = directivesOf(control);
  if (directives.some((directive) => keepsOut.test(directive))) return false;
  return directives.some((directive) => /^(?:public|s-maxage=|max-age="?0*[1-9])/i.test(directive));
}

/**
 * Makes Cache-Control private for a response that carries a user's session. A shared cache may store a response with Set-Cookie (RFC 9111
 * §7.3) and would serve it to the next user. Directives for the browser are kept, unless it `mustRevalidate`. The caller also removes the
 * headers of `isCdnHeader`.
 */
export function forOneUser(control: string, mustRevalidate = false): string {
  const own = directivesOf(control).filter((directive) => !forSharedCaches.test(directive));
  const directives = mustRevalidate ? [...own.filter((directive) => !freshness.test(directive)), 'no-cache'] : own;
  return directives.some((directive) => keepsOut.test(directive))
    ? directives.join(', ')
    : ['private', ...directives].join(', ');
}

/** Headers that override Cache-Control in a CDN or in nginx, each as a regular expression. RFC 9213 has the first kind. */
export const sharedCacheHeaders: readonly string[] = [
  '[a-z0-9-]+-cache-control',
  'surrogate-control',
  'edge-control',
  'x-accel-expires',
];
const cdnHeader = new RegExp(`^(?:${sharedCacheHeaders.join('|')})$`, 'i');

export const isCdnHeader = (name: string): boolean => cdnHeader.test(name);

/** The headers of a response. Names are in lower case. */
export interface CacheHeaders {
  readonly headerNames: readonly string[];
  header(name: string): string | undefined;
}

/**
 * Whether the app has asked shared caches to keep the response, so that a cookie of Limpet that can wait is left out. A cache may store
 * other responses, too (RFC 9111 §4.2.2): whichever gets a cookie is made private.
 */
export function invitesSharedCaches(response: CacheHeaders, nowMs: number): boolean {
  const isInviting = (name: string): boolean => /max-?age="?0*[1-9]|^@?0*[1-9]/i.test(response.header(name) ?? '');
  if (response.headerNames.some((name) => isCdnHeader(name) && isInviting(name))) return true;
  const control = response.header('cache-control') ?? '';
  if (control !== '' && isForSharedCaches(control)) return true;
  return !/private|no-store|no-cache|max-age/i.test(control) && Date.parse(response.header('expires') ?? '') > nowMs;
}

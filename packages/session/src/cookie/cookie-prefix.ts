/** Name prefixes that require certain attributes. Browsers reject a cookie without them (RFC 6265bis §4.1.3). */
export type CookiePrefix = '__Host-' | '__Secure-';

/** The cookie attributes that a prefix constrains. */
export interface PromisedAttributes {
  readonly path?: string | undefined;
  readonly domain?: string | undefined;
  readonly secure?: boolean | 'auto' | undefined;
}

/** Matches case-insensitively, as browsers do. */
export function prefixOf(name: string): CookiePrefix | null {
  const lower = name.toLowerCase();
  if (lower.startsWith('__host-')) return '__Host-';
  return lower.startsWith('__secure-') ? '__Secure-' : null;
}

/** Returns a message for each attribute that conflicts with the prefix. */
export function findContradictions(
  prefix: CookiePrefix | null,
  { path, domain, secure }: PromisedAttributes,
): readonly string[] {
  if (prefix === null) return [];
  const problems: string[] = [];
  if (secure === false) problems.push(`cookie.secure: a ${prefix} cookie is Secure`);
  if (prefix === '__Secure-') return problems;
  if (path !== undefined && path !== '/') problems.push(`cookie.path: a ${prefix} cookie has the path /`);
  if (domain !== undefined) problems.push(`cookie.domain: a ${prefix} cookie has no domain`);
  return problems;
}

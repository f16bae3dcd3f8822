/** What a cookie promises by its name. Browsers refuse one that does not keep it (RFC 6265bis §4.1.3). */
export type CookiePrefix = '__Host-' | '__Secure-';

/** What an app may say of the cookie that its name may promise otherwise. */
export interface PromisedAttributes {
  readonly path?: string | undefined;
  readonly domain?: string | undefined;
  readonly secure?: boolean | 'auto' | undefined;
}

/** The prefix of a cookie's name, in any case of its letters, as browsers look for it; null: none. */
export function prefixOf(name: string): CookiePrefix | null {
  const lower = name.toLowerCase();
  if (lower.startsWith('__host-')) return '__Host-';
  return lower.startsWith('__secure-') ? '__Secure-' : null;
}

/** What of these attributes the name promises otherwise, one sentence each. */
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

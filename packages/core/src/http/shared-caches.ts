/** Directives by which a shared cache may keep an answer (RFC 9111 §5.2.2), or that speak to such a cache only. */
const forSharedCaches = /^(?:public|s-maxage|proxy-revalidate|private=)/i;
const keepsOut = /^(?:private|no-store)$/i;

const directivesOf = (control: string): readonly string[] =>
  (control.match(/(?:[^,"]|"(?:\\.|[^"\\])*")+/g) ?? []).map((directive) => directive.trim()).filter(Boolean);

/** Whether these values of Cache-Control let a shared cache give the answer to others, as long as it is fresh. */
export function isForSharedCaches(control: string): boolean {
  const directives = directivesOf(control);
  if (directives.some((directive) => keepsOut.test(directive))) return false;
  return directives.some((directive) => /^(?:public|s-maxage=|max-age="?0*[1-9])/i.test(directive));
}

/**
 * Cache-Control for an answer that carries the session of one user. A shared cache would give it to the next one: it may keep an answer with
 * a Set-Cookie (RFC 9111 §7.3). What the browser is told of it stays.
 */
export function forOneUser(control: string): string {
  const directives = directivesOf(control).filter((directive) => !forSharedCaches.test(directive));
  return directives.some((directive) => keepsOut.test(directive))
    ? directives.join(', ')
    : ['private', ...directives].join(', ');
}

/** What speaks to the caches of a site alone and goes before Cache-Control there (RFC 9213). */
export const sharedCacheHeaders: readonly string[] = ['cdn-cache-control', 'surrogate-control'];

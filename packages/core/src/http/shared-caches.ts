/** Directives that let a shared cache store a response (RFC 9111 §5.2.2), or that apply to shared caches only. */
const forSharedCaches = /^(?:public|s-maxage|proxy-revalidate|private=)/i;
const keepsOut = /^(?:private|no-store)$/i;

const directivesOf = (control: string): readonly string[] =>
  (control.match(/(?:[^,"]|"(?:\\.|[^"\\])*")+/g) ?? []).map((directive) => directive.trim()).filter(Boolean);

/** Whether this Cache-Control value lets a shared cache serve the response to other users. */
export function isForSharedCaches(control: string): boolean {
  const directives = directivesOf(control);
  if (directives.some((directive) => keepsOut.test(directive))) return false;
  return directives.some((directive) => /^(?:public|s-maxage=|max-age="?0*[1-9])/i.test(directive));
}

/**
 * Makes Cache-Control private for a response that carries a user's session. A shared cache may store a response with Set-Cookie (RFC 9111
 * §7.3) and would serve it to the next user. Directives for the browser are kept.
 */
export function forOneUser(control: string): string {
  const directives = directivesOf(control).filter((directive) => !forSharedCaches.test(directive));
  return directives.some((directive) => keepsOut.test(directive))
    ? directives.join(', ')
    : ['private', ...directives].join(', ');
}

/** Headers that override Cache-Control in CDNs (RFC 9213). */
export const sharedCacheHeaders: readonly string[] = ['cdn-cache-control', 'surrogate-control'];

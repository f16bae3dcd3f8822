import { deriveKey, digest, type SipKey } from '../base/siphash.ts';
import { readCookie } from '../http/headers.ts';

/** Chooses the version for a user without a session. Precedence: header, cookie, shares, main version. */
export interface VersionRules {
  /** Lower case: the request header whose value names the version; null: none does. */
  readonly header: string | null;
  /** The cookie whose value names the version; null: none does. */
  readonly cookie: string | null;
  /** Percent of the users, by version; at most 100 in sum, the rest sees the main one. */
  readonly shares: Shares;
}

export type Shares = Readonly<Record<string, number>>;

export const noVersionRules: VersionRules = { header: null, cookie: null, shares: {} };

/** The defaults of `--over`, and of `--errors` in percent. */
export const deployDefaults = { overMs: 30_000, errorsMax: 5 } as const;

/** Restricted because version names appear in metrics, links and environment variables. */
export const versionNamePattern = /^[A-Za-z0-9][A-Za-z0-9._-]{0,31}$/;

export const isVersionName = (name: string): boolean => versionNamePattern.test(name);

/** A version, and the rule that chose it. */
export interface VersionChoice {
  readonly version: string;
  readonly by: 'header' | 'cookie' | 'share';
}

/**
 * Returns null for the main version. `header` looks up a request header by its lower-case name. Versions that fail `isKnown` are ignored.
 * `draw`: in [0, 1).
 */
export function chooseVersion(
  rules: VersionRules,
  header: (name: string) => string | undefined,
  isKnown: (version: string) => boolean,
  draw: number,
): VersionChoice | null {
  const named = rules.header === null ? undefined : header(rules.header)?.trim();
  if (named !== undefined && isKnown(named)) return { version: named, by: 'header' };
  if (rules.cookie !== null) {
    const version = readCookie(header('cookie'), rules.cookie).find(isKnown);
    if (version !== undefined) return { version, by: 'cookie' };
  }
  let left = draw * 100;
  for (const [version, share] of Object.entries(rules.shares)) {
    left -= share;
    // The share of a missing version goes to the main version, not to the next in the list.
    if (left < 0) return isKnown(version) ? { version, by: 'share' } : null;
  }
  return null;
}

/** The path prefix of pin links on the public port. A pin link moves the user who follows it, sessions included. */
export const pinLinkPath = '/.limpet/to/';

/** What precedes the secret in the link of `limpet maintenance on`. No app gets a path of pin links, and no access log gets a query. */
export const maintenanceLinkPath = `${pinLinkPath}site?key=`;

/** Where a link leads. `home`: back to the user's normal placement. */
export type PinTarget =
  { readonly kind: 'version' | 'node' | 'upstream'; readonly name: string } | { readonly kind: 'home' };

export interface PinLink {
  readonly to: PinTarget;
  /** When the link expires, rounded down to whole seconds. */
  readonly untilMs: number;
}

/** Returns `/.limpet/to/node:n5/<expiry>/<signature>`. Any client can use the link, but cannot forge another. */
export function formatPinLink({ to, untilMs }: PinLink, macKey: SipKey): string {
  const place = to.kind === 'home' ? 'home' : `${to.kind}:${encodeURIComponent(to.name)}`;
  const signed = `${place}/${Math.floor(untilMs / 1000).toString(36)}`;
  return `${pinLinkPath}${signed}/${digest(linkKey(macKey), signed)}`;
}

const linkKey = (macKey: SipKey): SipKey => deriveKey(macKey, 'travel link');

/** Returns null unless one of the keys signed the link and it has not expired. `path` must not include the query. */
export function parsePinLink(path: string, macKeys: readonly SipKey[], nowMs: number): PinLink | null {
  if (!path.startsWith(pinLinkPath) || path.length > linkCharactersMax) return null;
  const found = /^(home|(version|node|upstream):([^/]+))\/([0-9a-z]{1,8})\/([0-9a-f]{16})$/.exec(
    path.slice(pinLinkPath.length),
  );
  if (found === null) return null;
  const [, place, kind, name = '', end = '', signature = ''] = found;
  if (!macKeys.some((key) => isSame(digest(linkKey(key), `${place}/${end}`), signature))) return null;
  const untilMs = Number.parseInt(end, 36) * 1000;
  if (nowMs >= untilMs) return null;
  const to: PinTarget =
    kind === undefined ? { kind: 'home' } : { kind: kind as 'version', name: decodeURIComponent(name) };
  return { to, untilMs };
}

const linkCharactersMax = 400;

/** Compares strings of equal length in constant time. */
function isSame(a: string, b: string): boolean {
  let difference = 0;
  for (let at = 0; at < a.length; at++) difference |= a.charCodeAt(at) ^ b.charCodeAt(at);
  return difference === 0;
}

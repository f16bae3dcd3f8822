import { readCookie } from '../http/cookie.ts';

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

import { firstCanarySlot } from '@limpet/core';

/** The versions of this machine, by version slot. */
export interface OwnVersions {
  readonly usualVersionSlot: number;
  isCanary(versionSlot: number): boolean;
  isKept(versionSlot: number): boolean;
  hasShare(versionSlot: number): boolean;
}

/** The version slot that a user's cookie stands for. `not-here`: the cookie names a version that this machine lacks. */
export type CookieVersion = number | 'no-cookie' | 'not-here';

export interface SharedSessionFacts {
  /** The version slot in the session id. */
  readonly created: number;
  /** The version slot that serves the session here. */
  readonly served: number;
  readonly inCookie: CookieVersion;
  /** A page load or an operator has placed the user on this machine. */
  readonly isPinned: boolean;
  readonly isInPage: boolean;
}

/**
 * The version slot to move a session to, or null. Each machine numbers its own versions, so the version slot in an id from another
 * machine may mean anything here. The cookie names the version itself.
 */
export function decideSharedVersion(versions: OwnVersions, facts: SharedSessionFacts): number | null {
  const { created, served, inCookie, isPinned, isInPage } = facts;
  // Nothing says that the session is at the wrong version.
  if (inCookie === 'no-cookie' || inCookie === served) return null;
  const usual = versions.usualVersionSlot;
  // The page was loaded at another machine, so it no longer needs the kept version.
  if (isInPage && inCookie === usual && versions.isKept(served)) return usual;
  // A request that was under way during a page load must not take its user back.
  if (isPinned) return null;
  if (inCookie !== 'not-here') {
    // The session began in this canary at another machine, which has given it another version slot.
    if (versions.isCanary(inCookie) && versions.hasShare(inCookie) && created >= firstCanarySlot) return inCookie;
    // A request of an old page needs the version that has served the page.
    if (isInPage && versions.isKept(inCookie)) return inCookie;
  }
  // The cookie does not name this canary, so the id has its version slot only by chance.
  return versions.isCanary(served) ? usual : null;
}

import { firstCanarySlot } from '@limpet/core';

/** The versions of this machine, by version slot. */
export interface OwnVersions {
  readonly usualVersionSlot: number;
  isCanary(versionSlot: number): boolean;
  isKept(versionSlot: number): boolean;
  hasShare(versionSlot: number): boolean;
}

export interface SharedSessionFacts {
  /** The version slot in the session id. */
  readonly created: number;
  /** The version slot that serves the session here. */
  readonly served: number;
  /** That of the user's cookie: null if this machine lacks the version, undefined without a cookie. */
  readonly shown: number | null | undefined;
  /** A page load or an operator has placed the user on this machine. */
  readonly isPinned: boolean;
  readonly isInPage: boolean;
}

/**
 * The version slot to move a session to, or null. Each machine numbers its own versions, so the version slot in an id from another
 * machine may mean anything here. The cookie names the version itself.
 */
export function decideSharedVersion(versions: OwnVersions, facts: SharedSessionFacts): number | null {
  const { created, served, shown, isPinned, isInPage } = facts;
  if (shown === undefined || shown === served) return null;
  const usual = versions.usualVersionSlot;
  // The page was loaded at another machine.
  if (isInPage && shown === usual && versions.isKept(served)) return usual;
  // A request that was under way during a page load must not take its user back.
  if (isPinned) return null;
  if (shown !== null && versions.isCanary(shown) && versions.hasShare(shown) && created >= firstCanarySlot)
    return shown;
  if (isInPage && shown !== null && versions.isKept(shown)) return shown;
  return versions.isCanary(served) ? usual : null;
}

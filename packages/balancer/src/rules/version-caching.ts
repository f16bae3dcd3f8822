/** How the version that has made a response was chosen. */
export interface VersionChoiceFacts {
  /** New users are divided among several versions. */
  readonly isSplit: boolean;
  /** The response is of the version for users to whom no rule applies. */
  readonly isMain: boolean;
  /** The request shows a version, by a session, a cookie or a header. */
  readonly isShown: boolean;
  /** The version of this URL also depends on the page that asks: an old version is kept, and it is no file of a build. */
  readonly dependsOnPage: boolean;
}

/**
 * Which caches may keep a response, since none of them knows that one URL has several versions.
 *
 * - `any`: as the app has said. Every request without a version gets this response.
 * - `browser`: it is right for this user only.
 * - `none`: a page of another version may have asked for it, as for `/app.js?v=2`, so even the browser has to ask again.
 */
export function decideCaching({
  isSplit,
  isMain,
  isShown,
  dependsOnPage,
}: VersionChoiceFacts): 'any' | 'browser' | 'none' {
  if (!isMain || (isSplit && !isShown)) return 'none';
  return isSplit || dependsOnPage ? 'browser' : 'any';
}

// From the path of a URL to the names of files.
import { posix } from 'node:path';
import { unescape as decodeLeniently } from 'node:querystring';

/** A segment that is `.` or `..`, or a character that some systems take for a separator or for the end. */
const unsafePath = /\/\.\.?(?:\/|$)|[\0\\]/;
/** An app mounts its folder of uploads within so many segments. */
const mountDepthMax = 6;

export const mergeSlashes = (path: string): string => (path.includes('//') ? path.replace(/\/{2,}/g, '/') : path);

export const isBelowPrefix = (path: string, prefix: string): boolean =>
  path[prefix.length] === '/' && path.startsWith(prefix);

/** The decoded path of a URL. Null unless it stays inside any folder to which it is appended. */
export function decodePath(written: string): string | null {
  // A proxy in front does not take an encoded slash for a separator, so its rules would not apply.
  if (!written.startsWith('/') || /%2f/i.test(written)) return null;
  try {
    const path = decodeURIComponent(written);
    return unsafePath.test(path) ? null : mergeSlashes(path);
  } catch {
    return null;
  }
}

/**
 * The files that an app's own file server may send for this path. Express resolves dots and encoded slashes, and ignores the case of the
 * path at which a folder is mounted. Tomcat cuts a segment off at a semicolon. `prefixes` are the known mount points.
 */
export function listLenientNames(written: string, prefixes: readonly string[]): readonly string[] {
  const paths = new Set<string>();
  for (const spelling of new Set([written, written.replace(/;[^/]*/g, '')])) {
    const path = posix.resolve('/', decodeLeniently(spelling)).replace(/^\/$/, '');
    if (path.includes('\0')) continue;
    paths.add(path);
    const segments = path.split('/');
    for (const [at, segment] of segments.slice(0, mountDepthMax + 1).entries()) {
      segments[at] = segment.toLowerCase();
      if (segments[at] !== segment) paths.add(segments.join('/'));
    }
    for (const prefix of prefixes)
      if (isBelowPrefix(`${path.toLowerCase()}/`, prefix.toLowerCase())) paths.add(prefix + path.slice(prefix.length));
  }
  return [...paths];
}

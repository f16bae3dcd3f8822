// The header lines of a file: Limpet's own, and those of its folder's `_headers`.
import { crc32 } from 'node:zlib';
import type { ConfiguredHeaders } from '@limpet/core';
import { isAboutCaching } from '../http/configured-headers.ts';
import { type HeaderRule, matchHeaderRules } from './header-rules.ts';

/** What the header lines of a file depend on. */
export interface FileFacts {
  /** The path of its URL. */
  readonly path: string;
  /** That of its folder. */
  readonly prefix: string;
  readonly type: string;
  readonly size: number;
  /** Differs for each state of the file. */
  readonly identity: string;
  readonly isUpload: boolean;
}

export interface FileHeaders {
  readonly tag: string;
  /** The lines that say how a browser may use the file. */
  readonly lines: readonly string[];
  /** The other headers of `_headers`, which follow the rules of `--response-header`. Null if there are none. */
  readonly configured: ConfiguredHeaders | null;
}

/** These types cannot run scripts, and some browsers do not show them in a sandbox. */
const harmlessType = /^(?:(?:image|audio|video)\/(?![^;]*xml)|application\/pdf$)/;
/** A pattern with several placeholders takes more than linear time, and the client chooses the path of a missing page. */
const missingPathMax = 256;

const isAboutFile = (name: string): boolean =>
  isAboutCaching(name) || /^content-(?:type|encoding|disposition)$/.test(name);

/** `/docs/index.html` is also `/docs/`, and `/about.html` is also `/about`. */
const urlsOf = (path: string): readonly string[] => [path.replace(/(?<=\/)index\.html$|\.html$/, ''), path];

/** `missingPath`: the requested path, if the file stands in for a missing one. */
export function describeHeaders(
  { path, prefix, type: usualType, size, identity, isUpload }: FileFacts,
  rules: readonly HeaderRule[],
  host: string,
  missingPath: string | null,
): FileHeaders {
  // A build may or may not know the prefix under which its folder is served.
  const match = (paths: readonly string[]) =>
    matchHeaderRules(rules, host, [...new Set([...paths, ...paths.map((one) => one.slice(prefix.length))])]);
  const headers = new Map(match(urlsOf(path)));
  // The type and the lifetime of a missing script are not those of the page that stands in for it.
  if (missingPath !== null)
    for (const [name, header] of match([missingPath.slice(0, missingPathMax), ...urlsOf(path)]))
      if (!isAboutFile(name)) headers.set(name, header);
  const take = (name: string, usual: string): readonly string[] => {
    const value = (isUpload ? undefined : headers.get(name.toLowerCase())?.[1]) ?? usual;
    headers.delete(name.toLowerCase());
    return value === '' ? [] : [name, value];
  };
  const type = take('Content-Type', usualType);
  const lines = [
    ...type,
    ...take('Content-Encoding', ''),
    ...take('X-Content-Type-Options', 'nosniff'),
    ...policyOf(type[1] ?? usualType, isUpload),
  ];
  const others = [...headers.values()];
  // A browser keeps the header lines of its copy, so other lines need a new tag.
  const tag = `"${size.toString(36)}-${crc32(`${identity} ${[...lines, ...others]}`).toString(36)}"`;
  return { tag, lines, configured: others.length === 0 ? null : Object.fromEntries(others) };
}

function policyOf(type: string, isUpload: boolean): readonly string[] {
  if (isUpload && !harmlessType.test(type)) return ['Content-Security-Policy', 'sandbox'];
  return /^image\/svg/i.test(type) ? ['Content-Security-Policy', "script-src 'none'"] : [];
}

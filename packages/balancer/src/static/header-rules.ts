// The `_headers` file of Cloudflare Pages: https://developers.cloudflare.com/pages/configuration/headers/
import { unescape as decodeLeniently } from 'node:querystring';
import { explainHeader } from '@limpet/config';
import { mergeSlashes } from './url-paths.ts';

export interface HeaderRule {
  /** Matches a decoded path. It matches the host's name and the path together if `hasHost`. */
  readonly pattern: RegExp;
  readonly hasHost: boolean;
  readonly removed: string[];
  readonly added: (readonly [name: string, value: string])[];
}

export interface ParsedRules {
  readonly rules: readonly HeaderRule[];
  /** Each names a line that is skipped. None quotes a value, which may be a password. */
  readonly problems: readonly string[];
}

/** By name in lower case. An empty value removes the header. */
export type MatchedHeaders = ReadonlyMap<string, readonly [name: string, value: string]>;

const placeholder = /:[A-Za-z]\w*/g;
/** Conditional requests and ranges depend on these. */
const ownNames = new Set(['content-range', 'accept-ranges', 'etag']);
const noPassword =
  'Basic-Auth only works on Netlify. Here it protects nothing, and the files are public: remove the line, and let an app serve them';

export function parseHeaderRules(text: string): ParsedRules {
  const rules: HeaderRule[] = [];
  const problems: string[] = [];
  /** The headers below a bad path are skipped with it. */
  let rule: HeaderRule | 'skipped' | null = null;
  for (const [at, written] of text.split('\n').entries()) {
    const line = written.trim();
    if (line === '' || line.startsWith('#')) continue;
    let problem: string | null = null;
    if (/^(?:\/|[a-z]+:\/\/)/i.test(line)) {
      const parsed = parsePattern(line);
      if (typeof parsed === 'string') [rule, problem] = ['skipped', parsed];
      else {
        rule = parsed;
        rules.push(parsed);
      }
    } else if (!line.includes(':') && !line.startsWith('!')) {
      problem = 'expected a path such as /assets/*, or a header such as X-Frame-Options: DENY';
      // A line without indentation is meant as a path, so the next headers are not those of the previous rule.
      if (!/^\s/.test(written)) rule = 'skipped';
    } else if (rule === null) problem = 'a header needs a path above it, such as /*';
    else if (rule !== 'skipped') problem = addHeader(rule, line);
    if (problem !== null) problems.push(`line ${at + 1}: ${problem}`);
  }
  return { rules, problems };
}

/** The rule, or the problem. */
function parsePattern(line: string): HeaderRule | string {
  const [, host = '', path = ''] = /^(?:https:\/\/([^/]+))?(\/.*)?$/i.exec(line) ?? [];
  if (host + path === '' || /:\d+$/.test(host)) return 'a URL must begin with https://, and cannot have a port';
  if (line.includes('\ufffd')) return 'the path is not UTF-8: save the file as UTF-8';
  if (/[?#]|:\s/.test(path)) return 'a path cannot have a query, a comment or a header on its line';
  const names = (host + path).replaceAll('*', ':splat ').match(placeholder) ?? [];
  if (new Set(names).size < names.length) return 'a path can have only one *, and each :placeholder only once';
  const sourceOf = (text: string, segment: string): string =>
    text
      .split(/(\*|:[A-Za-z]\w*)/)
      .map((part, at) => {
        if (at % 2 === 0) return RegExp.escape(decodeLeniently(part));
        return part === '*' ? '(?<splat>.*)' : `(?<${part.slice(1)}>${segment})`;
      })
      .join('');
  const lowerHost = host.replace(/:?\w+/g, (word) => (word.startsWith(':') ? word : word.toLowerCase()));
  const pattern = new RegExp(`^${sourceOf(lowerHost, '[^/.]+')}${sourceOf(mergeSlashes(path || '/'), '[^/]+')}$`, 's');
  return { pattern, hasHost: host !== '', removed: [], added: [] };
}

/** Returns the problem, if the line has one. */
function addHeader(rule: HeaderRule, line: string): string | null {
  const isRemoved = line.startsWith('!');
  const colonAt = isRemoved ? line.length : line.indexOf(':');
  const [name, value] = [line.slice(Number(isRemoved), colonAt).trim(), line.slice(colonAt + 1).trim()];
  const lower = name.toLowerCase();
  if (lower === 'basic-auth') return noPassword;
  if (!/^[\w-]{1,128}$/.test(name)) return 'expected a header such as X-Frame-Options: DENY, or ! X-Frame-Options';
  if (ownNames.has(lower) || lower === 'host') return `${name} cannot be changed, because Limpet depends on it`;
  if (!isRemoved && value === '') return `${name} has no value. To remove the header, write ! ${name}`;
  const problem = explainHeader(name, value);
  if (problem !== null) return problem;
  if (isRemoved) rule.removed.push(lower);
  else rule.added.push([name, value]);
  return null;
}

/** The headers of all rules that match any of the paths. The values of a repeated header are joined, as on Cloudflare. */
export function matchHeaderRules(rules: readonly HeaderRule[], host: string, paths: readonly string[]): MatchedHeaders {
  const found = new Map<string, { readonly name: string; readonly values: Set<string> }>();
  for (const { pattern, hasHost, removed, added } of rules) {
    const match = paths.map((path) => pattern.exec(hasHost ? host + path : path)).find((one) => one !== null);
    if (match === undefined) continue;
    const fill = (written: string): string => {
      const text = match.groups?.[written.slice(1)];
      // The client has chosen the text, which must not end the line, or a part of the value.
      return text === undefined ? written : encodeURI(text.toWellFormed()).replace(/[;,']/g, percentOf);
    };
    for (const name of removed) found.set(name, { name, values: new Set() });
    for (const [name, value] of added) {
      const lower = name.toLowerCase();
      // A list of types is no type.
      const earlier = lower === 'content-type' ? [] : (found.get(lower)?.values ?? []);
      found.set(lower, { name, values: new Set([...earlier, value.replace(placeholder, fill)]) });
    }
  }
  return new Map(found.entries().map(([lower, { name, values }]) => [lower, [name, [...values].join(', ')]]));
}

const percentOf = (character: string): string => `%${character.charCodeAt(0).toString(16).toUpperCase()}`;

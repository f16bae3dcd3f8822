/** Applies `--request-header` and `--response-header`. */

import { type ConfiguredHeaders, directivesOf, forOneUser, isCdnHeader } from '@limpet/core';
import type { OwnResponse } from './downstream.ts';
import { HeaderLines } from './header-lines.ts';
import type { Page } from './page.ts';
import type { RequestHead } from './request-head.ts';

type Entries = readonly (readonly [name: string, value: string])[];

/** CGI-like servers read `X_User` as `X-User`, so a client could otherwise forge a configured header. */
const canonical = (name: string): string => name.toLowerCase().replaceAll('_', '-');

export const usesTls = ({ client }: Pick<RequestHead, 'client'>): boolean => client.endsWith('https');

const keepsNone = (): boolean => false;

/** Sets and removes headers. An empty value removes one. */
export class HeaderEdits {
  readonly #names: ReadonlySet<string>;
  readonly #added: readonly string[];

  constructor(entries: Entries) {
    this.#names = new Set(entries.map(([name]) => canonical(name)));
    this.#added = entries.filter(([, value]) => value !== '').flat();
  }

  has(name: string): boolean {
    return this.#names.has(name);
  }

  /** A line for which `isKept` holds stays beside the configured one. */
  apply(lines: HeaderLines, isKept: (name: string, value: string) => boolean = keepsNone): HeaderLines {
    if (this.#names.size === 0) return lines;
    const { list, names } = lines;
    const kept: string[] = [];
    for (const [at, lower] of names.entries()) {
      const value = list[2 * at + 1] ?? '';
      if (!this.#names.has(canonical(lower)) || isKept(lower, value)) kept.push(list[2 * at] ?? '', value);
    }
    return HeaderLines.ofList(kept.concat(this.#added));
  }
}

export const isAboutCaching = (name: string): boolean =>
  name === 'cache-control' || name === 'expires' || isCdnHeader(name);

/** These say what Limpet's own page or file is. With another type, an uploaded picture could run as a page. */
const describesBody = (name: string): boolean =>
  /^(?:content-(?:type|encoding|range)|x-content-type-options|location)$/.test(name);

/** The sandbox of an upload, and the line that keeps users' responses apart in a cache. Clients obey all such lines of a response. */
const protectsUsers = (name: string, value: string): boolean =>
  (name === 'content-security-policy' && /(?:^|[;,])\s*sandbox\b/i.test(value)) ||
  (name === 'vary' && /(?:^|,)\s*(?:cookie|authorization|\*)\s*(?:,|$)/i.test(value));

const isOwnPolicy = (name: string): boolean => name === 'content-security-policy' || name === 'vary';

const says = (control: string, pattern: RegExp): boolean => directivesOf(control).some((one) => pattern.test(one));
const noStore = /^no-store$/i;
/** Values of Expires and of a CDN's headers. */
const forbidsSharing = /^(?:no-store|private|0|-1)$/i;

/** `public` alone proves nothing: Express sends every file with `public, max-age=0`, also one that needs a sign-in. */
const isMeantForAll = (control: string): boolean =>
  says(control, /^(?:public$|s-maxage=)/i) &&
  says(control, /^(?:max-age|s-maxage)="?0*[1-9]/i) &&
  !says(control, /^no-cache$/i);

/** The Cache-Control of a response for one user. `own` is the response's value, and `wanted` is the configured one. */
function restrictControl(own: string, wanted: string): string {
  if (says(wanted, noStore)) return wanted;
  if (says(own, noStore)) return own;
  if (says(own, /^private$/i)) return says(wanted, /^(?:no-cache|max-age=0)$/i) ? forOneUser(own, true) : own;
  return forOneUser(wanted, says(own, /^no-cache$/i));
}

/** Whether a cache may reuse a response with this header without asking. */
function allowsCaching([name, value]: Entries[number]): boolean {
  if (!isAboutCaching(canonical(name)) || value === '' || says(value, /^no-(?:store|cache)$/i)) return false;
  if (says(value, /^(?:max-age|s-maxage|stale-[a-z-]+)="?0*[1-9]/i)) return true;
  return !says(value, /^(?:private|0|-1|max-age="?0+"?)$/i);
}

/** The edits for one scheme and one kind of response. */
class ResponseEdits {
  readonly #shared: HeaderEdits;
  /** For a response to one user. Null if no header is about caching. */
  readonly #private: HeaderEdits | null;
  readonly #control: string | undefined;
  readonly #isKept: (name: string, value: string) => boolean;

  constructor(entries: Entries, isKept: (name: string, value: string) => boolean) {
    const isCaching = ([name]: Entries[number]): boolean => isAboutCaching(canonical(name));
    const isControl = ([name]: Entries[number]): boolean => canonical(name) === 'cache-control';
    const harmless = entries.filter(
      (entry) => !isCaching(entry) || (!isControl(entry) && says(entry[1], forbidsSharing)),
    );
    this.#shared = new HeaderEdits(entries);
    this.#private = entries.some(isCaching) ? new HeaderEdits(harmless) : null;
    this.#control = entries.find(isControl)?.[1];
    this.#isKept = isKept;
  }

  /** `hasCredentials`: the response is private unless it says otherwise. */
  apply(lines: HeaderLines, hasCredentials = false): HeaderLines {
    if (this.#private === null) return this.#shared.apply(lines, this.#isKept);
    const own = lines.all('cache-control').join(', ');
    const isPersonal = hasCredentials && !isMeantForAll(own);
    if (!isPersonal && !lines.has('set-cookie') && !says(own, /^(?:private|no-store)(?:$|=)/i))
      return this.#shared.apply(lines, this.#isKept);
    const edited = this.#private.apply(lines, this.#isKept);
    if (this.#control === undefined) return edited;
    const others = edited.without((name) => name === 'cache-control').list;
    return HeaderLines.ofList([...others, 'Cache-Control', restrictControl(own, this.#control)]);
  }
}

/** `--response-header`. No value lets a cache share a private response or keep an error, and none removes a sandbox. */
export class ResponseHeaders {
  readonly #entries: Entries;
  /** For each kind of response that has occurred. */
  readonly #edits: (ResponseEdits | undefined)[] = [];

  constructor(headers: ConfiguredHeaders) {
    this.#entries = Object.entries(headers);
  }

  /** These headers, with others in place of those of the same name. */
  overriddenBy(others: ConfiguredHeaders): ResponseHeaders {
    const names = new Set(Object.keys(others).map(canonical));
    const kept = this.#entries.filter(([name]) => !names.has(canonical(name)));
    return new ResponseHeaders({ ...Object.fromEntries(kept), ...others });
  }

  /** The response to a request with Authorization is private by default (RFC 9111 §3.5). */
  ofUpstream(status: number, lines: HeaderLines, request: RequestHead): HeaderLines {
    return this.#editsFor(status, false, usesTls(request)).apply(lines, request.lines.has('authorization'));
  }

  /** Most apps do not mark a signed-in user's page as private, because no cache would store it without the configured header. */
  ofNode(status: number, lines: HeaderLines, request: RequestHead): HeaderLines {
    const { cookie, sessionHeader } = request;
    const hasCredentials = (cookie ?? sessionHeader) !== undefined || request.lines.has('authorization');
    return this.#editsFor(status, false, usesTls(request)).apply(lines, hasCredentials);
  }

  /** For a response that the balancer makes. `lines`: alternating name and value. */
  ofOwn(status: number, lines: readonly string[], isSecure: boolean): readonly string[] {
    return this.#editsFor(status, true, isSecure).apply(HeaderLines.ofList(lines)).list;
  }

  #editsFor(status: number, isOwn: boolean, isSecure: boolean): ResponseEdits {
    const isError = status >= 400;
    const kind = Number(isError) + 2 * Number(isOwn) + 4 * Number(isSecure);
    this.#edits[kind] ??= new ResponseEdits(
      this.#entries
        // RFC 6797 §7.2 forbids this header over plain HTTP.
        .filter(([name]) => isSecure || canonical(name) !== 'strict-transport-security')
        .filter(([name, value]) => !isOwn || !describesBody(canonical(name)) || /^nosniff$/i.test(value))
        .filter((entry) => !isError || !allowsCaching(entry)),
      isOwn ? isOwnPolicy : protectsUsers,
    );
    return this.#edits[kind];
  }
}

/** Absent or null without `--response-header`. */
export interface WithResponseHeaders {
  readonly responseHeaders?: ResponseHeaders | null | undefined;
}

export const pageWithHeaders = (
  page: Page,
  settings: WithResponseHeaders | null | undefined,
  isSecure: boolean,
): Page =>
  settings?.responseHeaders
    ? { ...page, lines: settings.responseHeaders.ofOwn(page.status, page.lines, isSecure) }
    : page;

/** Adds the headers to a response that the balancer writes to `down`. */
export function withHeaders(
  down: OwnResponse,
  { responseHeaders }: WithResponseHeaders,
  isSecure: boolean,
): OwnResponse {
  if (!responseHeaders) return down;
  return {
    head: (status, statusText, lines) => down.head(status, statusText, responseHeaders.ofOwn(status, lines, isSecure)),
    write: (chunk) => down.write(chunk),
    end: () => down.end(),
  };
}

import { isDate } from 'node:util/types';
import { LimpetError } from '@limpet/core';
import { stringifySetCookie } from 'cookie';
import { orRefuse } from '../engine/request-errors.ts';

/** Name prefixes that require certain attributes. Browsers reject a cookie without them (RFC 6265bis §4.1.3). */
export type CookiePrefix = '__Host-' | '__Secure-';

/** The cookie attributes that a prefix constrains. */
export interface PromisedAttributes {
  readonly path?: string | undefined;
  readonly domain?: string | undefined;
  readonly secure?: boolean | 'auto' | undefined;
}

/** Matches case-insensitively, as browsers do. */
export function prefixOf(name: string): CookiePrefix | null {
  const lower = name.toLowerCase();
  if (lower.startsWith('__host-')) return '__Host-';
  return lower.startsWith('__secure-') ? '__Secure-' : null;
}

/** Returns a message for each attribute that conflicts with the prefix. */
export function findContradictions(
  prefix: CookiePrefix | null,
  { path, domain, secure }: PromisedAttributes,
): readonly string[] {
  if (prefix === null) return [];
  const problems: string[] = [];
  if (secure === false) problems.push(`cookie.secure: a ${prefix} cookie is Secure`);
  if (prefix === '__Secure-') return problems;
  if (path !== undefined && path !== '/') problems.push(`cookie.path: a ${prefix} cookie has the path /`);
  if (domain !== undefined) problems.push(`cookie.domain: a ${prefix} cookie has no domain`);
  return problems;
}

export type SameSite = boolean | 'lax' | 'strict' | 'none';
export type CookiePriority = 'low' | 'medium' | 'high';

/** Attributes of the session cookie, as express-session names them. */
export interface CookieOptions {
  /** Default: `/`. */
  readonly path?: string;
  /** Hides the cookie from the page's scripts. Default: true. */
  readonly httpOnly?: boolean;
  /** With `'auto'`, the default, the cookie is Secure if the request reached the app or the balancer over TLS. */
  readonly secure?: boolean | 'auto';
  /** Default: `'lax'`. */
  readonly sameSite?: SameSite;
  readonly domain?: string;
  /** Keeps one cookie per site that embeds this one (CHIPS). Browsers take it with `secure` only. */
  readonly partitioned?: boolean;
  /** A browser with too many cookies evicts those of low priority first. */
  readonly priority?: CookiePriority;
  /**
   * The cookie's lifetime in milliseconds. It is also the session's idle timeout, and `--absolute` still applies. By default the cookie
   * lasts until the browser closes, and the idle timeout is `--idle`.
   */
  readonly maxAge?: number;
}

/** `req.session.cookie`. Setting any property makes this response send the cookie. */
export interface SessionCookie {
  path: string;
  httpOnly: boolean;
  secure: boolean | 'auto';
  sameSite: SameSite;
  domain: string | undefined;
  partitioned: boolean;
  priority: CookiePriority | undefined;
  /** Null if the cookie lasts until the browser closes. */
  expires: Date | null;
  /** Milliseconds from now, or null if the cookie lasts until the browser closes. */
  get maxAge(): number | null;
  set maxAge(maxAge: number | null | undefined);
  /** The last value that any request of the session assigned to `maxAge`. It is the session's idle timeout. */
  readonly originalMaxAge: number | null;
}

type CookieAttributes = { readonly [Key in keyof CookieOptions]: CookieOptions[Key] | undefined };

/** The first and the last time that `Expires` can express (RFC 6265, section 5.1.1). */
const [earliestMs, latestMs] = [Date.UTC(1601, 0, 1), Date.UTC(9999, 11, 31, 23, 59, 59)];

/** The date nearest to this time that a cookie can have. Apps write "for ever" as a huge number, which may be beyond any `Date`. */
const toCookieDate = (ms: number): Date => new Date(Math.min(Math.max(ms, earliestMs), latestMs));

/** The cookie of one response. */
export class ResponseCookie implements SessionCookie {
  #options: CookieAttributes;
  readonly #prefix: CookiePrefix | null;
  readonly #refuseUncaught: (error: LimpetError) => void;
  #originalMaxAge: number | null;
  #expires: Date | null = null;
  #changed = false;
  #hasNewLife = false;

  /**
   * Setting an attribute that conflicts with `prefix` throws LIMPET_SESSION_OPTION. `refuseUncaught` responds to the request if the app
   * does not catch that.
   */
  constructor(
    options: CookieOptions,
    prefix: CookiePrefix | null = null,
    refuseUncaught: (error: LimpetError) => void = () => {},
  ) {
    this.#options = { ...options };
    this.#prefix = prefix;
    this.#refuseUncaught = refuseUncaught;
    this.#originalMaxAge = options.maxAge ?? null;
    if (options.maxAge !== undefined) this.#expires = toCookieDate(Date.now() + options.maxAge);
  }

  get path(): string {
    return this.#options.path ?? '/';
  }
  set path(path: string) {
    this.#change({ path });
  }

  get httpOnly(): boolean {
    return this.#options.httpOnly ?? true;
  }
  set httpOnly(httpOnly: boolean) {
    this.#change({ httpOnly });
  }

  get secure(): boolean | 'auto' {
    return this.#prefix === null ? (this.#options.secure ?? 'auto') : true;
  }
  set secure(secure: boolean | 'auto') {
    this.#change({ secure });
  }

  get sameSite(): SameSite {
    return this.#options.sameSite ?? 'lax';
  }
  set sameSite(sameSite: SameSite) {
    this.#change({ sameSite });
  }

  get domain(): string | undefined {
    return this.#options.domain;
  }
  set domain(domain: string | undefined) {
    this.#change({ domain });
  }

  get partitioned(): boolean {
    return this.#options.partitioned ?? false;
  }
  set partitioned(partitioned: boolean) {
    this.#change({ partitioned });
  }

  get priority(): CookiePriority | undefined {
    return this.#options.priority;
  }
  set priority(priority: CookiePriority | undefined) {
    this.#change({ priority });
  }

  get expires(): Date | null {
    return this.#expires;
  }
  set expires(given: Date | null) {
    // As in express-session, `false` and `undefined` also mean a cookie that lasts until the browser closes.
    const expires = (given as unknown) === false ? null : (given ?? null);
    if (expires !== null && !(isDate(expires) && Number.isFinite(expires.getTime())))
      this.#refuse(['cookie.expires: wants a date or null']);
    // An unchanged date must not cause the cookie to be sent again.
    if (expires?.getTime() === this.#expires?.getTime()) return;
    this.#expires = expires;
    this.#changed = true;
    this.#hasNewLife = true;
    this.#originalMaxAge = this.maxAge;
  }

  get originalMaxAge(): number | null {
    return this.#originalMaxAge;
  }

  get maxAge(): number | null {
    return this.#expires === null ? null : Math.max(0, this.#expires.getTime() - Date.now());
  }
  set maxAge(maxAge: number | null | undefined) {
    this.expires = typeof maxAge === 'number' ? toCookieDate(Date.now() + maxAge) : null;
  }

  toJSON(): Record<string, unknown> {
    const { path, httpOnly, secure, sameSite, domain, partitioned, priority, expires, originalMaxAge } = this;
    return { path, httpOnly, secure, sameSite, domain, partitioned, priority, expires, originalMaxAge };
  }

  /** Validates on assignment, because no error page can be sent once the head is being written. */
  #change(attributes: CookieAttributes): void {
    const problems = [...findContradictions(this.#prefix, attributes)];
    const before = this.#options;
    this.#options = { ...before, ...attributes };
    try {
      ResponseCookie.clear(this, 'a', true);
    } catch (error) {
      problems.push(`cookie: ${(error as Error).message}`);
    }
    if (problems.length > 0) {
      this.#options = before;
      this.#refuse(problems);
    }
    this.#changed = true;
  }

  #refuse(problems: readonly string[]): never {
    return orRefuse(this.#refuseUncaught, () => {
      throw new LimpetError('LIMPET_SESSION_OPTION', { problems: problems.join('; ') });
    });
  }

  /** Whether the app has set a property. The cookie is then sent even if the client has the id. */
  static isChanged(cookie: ResponseCookie): boolean {
    return cookie.#changed;
  }

  /** Whether the app has set when it expires. */
  static hasNewLife(cookie: ResponseCookie): boolean {
    return cookie.#hasNewLife;
  }

  /** The `Set-Cookie` line that gives the client this id. */
  static give(cookie: ResponseCookie, name: string, id: string, isSecure: boolean): string {
    const { expires, maxAge } = cookie;
    // The app can change the date in place, which no setter sees, and even make it invalid.
    const hasLife = expires !== null && maxAge !== null && !Number.isNaN(maxAge);
    const life = hasLife ? { expires: toCookieDate(expires.getTime()), maxAge: Math.round(maxAge / 1000) } : {};
    return stringifySetCookie({ ...ResponseCookie.#place(cookie, name, isSecure), value: id, ...life });
  }

  /** The `Set-Cookie` line that deletes the cookie. */
  static clear(cookie: ResponseCookie, name: string, isSecure: boolean): string {
    return stringifySetCookie({
      ...ResponseCookie.#place(cookie, name, isSecure),
      value: '',
      maxAge: 0,
      expires: new Date(0),
    });
  }

  static #place(cookie: ResponseCookie, name: string, isSecure: boolean) {
    const { path, httpOnly, secure, sameSite, domain, partitioned, priority } = cookie;
    return {
      name,
      path,
      httpOnly,
      secure: secure === 'auto' ? isSecure : secure,
      sameSite,
      ...(domain !== undefined && { domain }),
      ...(partitioned && { partitioned }),
      ...(priority === undefined ? {} : { priority }),
    };
  }
}

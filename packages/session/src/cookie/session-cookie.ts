import { LimpetError } from '@limpet/core';
import { stringifySetCookie } from 'cookie';
import { orRefuse } from '../engine/request-errors.ts';
import { type CookiePrefix, findContradictions } from './cookie-prefix.ts';

export type SameSite = boolean | 'lax' | 'strict' | 'none';
export type CookiePriority = 'low' | 'medium' | 'high';

/** Attributes of the session cookie, as express-session names them. */
export interface CookieOptions {
  /** `/` unless said otherwise. */
  readonly path?: string;
  /** Keeps scripts of the page from reading it. True unless said otherwise. */
  readonly httpOnly?: boolean;
  /** `'auto'`, the default: when the request came over TLS, here or at the balancer. */
  readonly secure?: boolean | 'auto';
  /** `'lax'` unless said otherwise. */
  readonly sameSite?: SameSite;
  readonly domain?: string;
  /** Keeps one cookie per site that embeds this one (CHIPS). Browsers take it with `secure` only. */
  readonly partitioned?: boolean;
  /** What a browser with too many cookies keeps longest. */
  readonly priority?: CookiePriority;
  /**
   * Milliseconds that the browser keeps it; absent: until the browser ends. The session ends when it is not used for so long, at `--absolute` at
   * the latest; absent: for `--idle`.
   */
  readonly maxAge?: number;
}

/** `req.session.cookie`: the cookie as this response would send it. Setting anything of it sends it. */
export interface SessionCookie {
  path: string;
  httpOnly: boolean;
  secure: boolean | 'auto';
  sameSite: SameSite;
  domain: string | undefined;
  partitioned: boolean;
  priority: CookiePriority | undefined;
  /** When the browser forgets it, null: when it ends. */
  expires: Date | null;
  /** Milliseconds from now on, null: until the browser ends. */
  get maxAge(): number | null;
  set maxAge(maxAge: number | null | undefined);
  /** What `maxAge` was set to last, here or by an earlier request of the session: for so long it may go unused. */
  readonly originalMaxAge: number | null;
}

type CookieAttributes = { readonly [Key in keyof CookieOptions]: CookieOptions[Key] | undefined };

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
   * With a prefix, setting what its name promises otherwise throws LIMPET_SESSION_OPTION. `refuseUncaught` answers the request when the app
   * does not catch it.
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
    if (options.maxAge !== undefined) this.#expires = new Date(Date.now() + options.maxAge);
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
  set expires(expires: Date | null) {
    if (expires !== null && Number.isNaN(expires.getTime())) this.#refuse(['cookie.expires: wants a date or null']);
    // Said once more, it is no reason to send the cookie again.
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
    this.expires = typeof maxAge === 'number' ? new Date(Date.now() + maxAge) : null;
  }

  toJSON(): Record<string, unknown> {
    const { path, httpOnly, secure, sameSite, domain, partitioned, priority, expires, originalMaxAge } = this;
    return { path, httpOnly, secure, sameSite, domain, partitioned, priority, expires, originalMaxAge };
  }

  /** Refused here and not when the head is written, where no error page could follow. */
  #change(attributes: CookieAttributes): void {
    const problems = [...findContradictions(this.#prefix, attributes)];
    const before = this.#options;
    this.#options = { ...before, ...attributes };
    try {
      ResponseCookie.take(this, 'a', true);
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

  /** Whether the app has set something of it, so that it is sent even for a session the client knows. */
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
    const life = expires === null || maxAge === null ? {} : { expires, maxAge: Math.round(maxAge / 1000) };
    return stringifySetCookie({ ...ResponseCookie.#place(cookie, name, isSecure), value: id, ...life });
  }

  /** The `Set-Cookie` line that takes it away. */
  static take(cookie: ResponseCookie, name: string, isSecure: boolean): string {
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
      ...(domain === undefined ? {} : { domain }),
      ...(partitioned && { partitioned }),
      ...(priority === undefined ? {} : { priority }),
    };
  }
}

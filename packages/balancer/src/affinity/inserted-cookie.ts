import type { PoolPlan } from '@limpet/config';
import type { AffinityRequest, AffinitySource, ChoiceInputs, EndpointRef, SipKey } from '@limpet/core';
import { defaultPool, memoized, nodePool, readCookie, type Stickiness, type UpstreamPlan } from '@limpet/core';
import { stringifySetCookie } from 'cookie';
import { type AffinityKey, type AffinityKeyExtractor, affinityDigest, movedIdleMs } from './affinity-keys.ts';
import { isInForeignFrame, mayOmitCookie } from './cross-site.ts';
import {
  formatPinCookie,
  type PinCookieKey,
  parsePinCookie,
  pinCookieKey,
  type ReadPinCookie,
  tagOf,
} from './pin-cookie.ts';
import type { CrossSiteScope, SetCookie } from './session-ids.ts';

type NamePrefix = '' | '__Host-' | '__Secure-';

/** A cookie with a valid signature. */
interface Verified extends ReadPinCookie {
  readonly affinityKeys: readonly AffinityKey[];
  /** The prefix of the name under which it came. */
  readonly prefix: NamePrefix;
}

const noAffinityKeys: readonly AffinityKey[] = [];
const noCookies: readonly SetCookie[] = [];

interface NamedUpstream extends Pick<UpstreamPlan, 'name'> {
  /** A cookie that names it is ignored if it was issued before this time. */
  readonly sinceMs?: number | undefined;
}

/** The affinity cookie that a pool adds to responses. It names the user's upstream. */
export class InsertedCookie {
  readonly #method: Extract<Stickiness, { readonly kind: 'insert' }>;
  readonly #name: string;
  readonly #keys: readonly PinCookieKey[];
  readonly #tags: ReadonlyMap<string, number>;
  readonly #names: ReadonlyMap<number, string>;
  /** By tag. Rounded up to whole seconds, which is all that a cookie records. */
  readonly #sinceMs = new Map<number, number>();
  readonly #by: AffinitySource;
  readonly #keyOf: (shown: string) => string;

  constructor(
    method: Extract<Stickiness, { readonly kind: 'insert' }>,
    pool: Pick<PoolPlan, 'name'> & { readonly upstreams: readonly NamedUpstream[] },
    rankKey: SipKey,
    macKeys: readonly SipKey[],
    by: AffinitySource = 'insert',
  ) {
    this.#method = method;
    this.#by = by;
    // Without the suffix, two pools on one host would overwrite each other's cookie.
    const isAlone = pool.name === defaultPool || pool.name === nodePool;
    this.#name = isAlone ? method.cookie : `${method.cookie}-${pool.name}`;
    this.#keys = macKeys.map(pinCookieKey);
    this.#keyOf = (shown) => affinityDigest(rankKey, pool.name, by, shown);
    this.#tags = new Map(pool.upstreams.map(({ name }) => [name, tagOf(`${pool.name} ${name}`)]));
    this.#names = new Map(Array.from(this.#tags, ([name, tag]) => [tag, name]));
    for (const { name, sinceMs } of pool.upstreams)
      if (sinceMs !== undefined) this.#sinceMs.set(tagOf(`${pool.name} ${name}`), Math.ceil(sinceMs / 1000) * 1000);
  }

  /** Finds the upstream that the request's cookie names. If that upstream has left the pool, only its tag is known. */
  readonly find: AffinityKeyExtractor = (request, nowMs) => this.#read(request, nowMs)?.affinityKeys ?? noAffinityKeys;

  /** Whether the client may have a cookie that this request lacks, and that a new one would replace. */
  mayBeOmitted(request: AffinityRequest, nowMs: number): boolean {
    const { sameSite } = this.#method;
    if (sameSite === 'none' && this.#isSecure(request)) return false;
    if (this.#read(request, nowMs) !== null) return false;
    return mayOmitCookie(request, sameSite === 'strict' ? 'strict' : 'lax');
  }

  /** Whether a new cookie would be partitioned for a frame in another site, and so would replace none that the user has outside it. */
  isForFrameOnly(request: AffinityRequest, appCookies: readonly SetCookie[]): boolean {
    return isInForeignFrame(request) && this.#scopeFor(request, null, appCookies) === 'partitioned';
  }

  /**
   * The Set-Cookie line for a response from this endpoint; null if the client's cookie is up to date. A non-sliding cookie is rewritten
   * only when its user moves, changes to TLS, its scope or the signing key changes, or it has a domain and the response sets `appCookies`.
   */
  renew(
    request: AffinityRequest,
    { name, address }: EndpointRef,
    { nowMs, draws }: ChoiceInputs,
    appCookies: readonly SetCookie[] = noCookies,
  ): string | null {
    const upstream = this.#tags.get(name);
    const [key] = this.#keys;
    if (upstream === undefined || key === undefined) return null;
    const { lifeMs, isSliding, domain } = this.#method;
    const old = this.#read(request, nowMs);
    const isSame = old !== null && old.upstream === upstream && old.address === address;
    const scope = this.#scopeFor(request, old, appCookies);
    const isCurrent = isSame && !old.isOldKey && old.prefix === this.#prefixFor(request) && old.scope === scope;
    // A cookie does not show whether it was set before it had a domain. So it goes along with the app's cookies, as at a sign-in.
    const isRepeated = (isSliding && lifeMs !== null) || (domain !== undefined && appCookies.length > 0);
    if (isCurrent && !isRepeated) return null;
    const issuedMs = isSame && !isSliding ? old.issuedMs : Math.max(nowMs, this.#sinceMs.get(upstream) ?? 0);
    // A user who moves gets a new nonce, because the pin table may redirect the old cookie away from this endpoint.
    const nonce = isSame ? old.nonce : ([Math.floor(draws[0] * 2 ** 32), Math.floor(draws[1] * 2 ** 16)] as const);
    const value = formatPinCookie({ upstream, address, issuedMs, nonce, scope }, key);
    const secure = this.#isSecure(request);
    const site = sites[scope ?? this.#method.sameSite];
    return stringifySetCookie({
      name: this.#nameFor(request),
      value,
      path: '/',
      httpOnly: true,
      secure,
      ...(domain !== undefined && { domain }),
      ...(lifeMs !== null && { maxAge: Math.ceil((issuedMs + lifeMs - nowMs) / 1000) }),
      // Browsers refuse `None` without `Secure`, and take a cookie without either for `Lax`.
      ...((secure || site.sameSite !== 'none') && site),
    });
  }

  /** The cookie has to reach every request that the app's cookies reach, so it copies their scope. Undefined: as configured. */
  #scopeFor(
    request: AffinityRequest,
    old: Verified | null,
    appCookies: readonly SetCookie[],
  ): CrossSiteScope | undefined {
    if (this.#by !== 'insert' || this.#method.sameSite === 'strict' || !this.#isSecure(request)) return undefined;
    for (const { scope } of appCookies) if (scope === 'partitioned') return scope;
    for (const { scope } of appCookies) if (scope === 'shared') return scope;
    if (old !== null) return old.scope;
    return isInForeignFrame(request) ? 'partitioned' : undefined;
  }

  /** The Set-Cookie line that deletes the cookie; null if the client has none. */
  end(request: AffinityRequest): string | null {
    const name = this.#nameFor(request);
    if (readCookie(request.header('cookie'), name).length === 0) return null;
    // Browsers delete a `__Host-` cookie only if the line has the attributes required to set it.
    return stringifySetCookie({ name, value: '', path: '/', maxAge: 0, httpOnly: true, secure: request.isSecure });
  }

  /** The first cookie that has a valid signature and has not expired. */
  #read(request: AffinityRequest, nowMs: number): Verified | null {
    const { lifeMs } = this.#method;
    const verify = this.#isSecure(request) ? this.#verifySecure : this.#verifyPlain;
    for (const cookie of memoized(request.memo, verify, request.header('cookie') ?? '')) {
      // A client may ignore Max-Age, so the lifetime is checked here too.
      if (lifeMs === null || nowMs < cookie.issuedMs + lifeMs) return cookie;
    }
    return null;
  }

  readonly #verifyPlain = (header: string) => this.#verify(header, '');
  /**
   * A user who came before the cookie had a domain has only the one for the host. A user who began over plain HTTP has only the plain cookie.
   * That comes last, because a sibling subdomain may have planted it.
   */
  readonly #verifySecure = (header: string) => [
    ...(this.#method.domain === undefined ? [] : this.#verify(header, '__Secure-')),
    ...this.#verify(header, '__Host-'),
    ...(this.#by === 'insert' ? this.#verify(header, '') : []),
  ];

  #isSecure({ isSecure }: Pick<AffinityRequest, 'isSecure'>): boolean {
    return isSecure && this.#method.isPlain !== true;
  }

  #verify(header: string, prefix: NamePrefix): readonly Verified[] {
    const verified: Verified[] = [];
    for (const text of readCookie(header, prefix + this.#name)) {
      const cookie = parsePinCookie(text, this.#keys);
      if (cookie === null || cookie.issuedMs < (this.#sinceMs.get(cookie.upstream) ?? 0)) continue;
      const { upstream, address, issuedMs, nonce, scope, isOldKey } = cookie;
      const key = this.#keyOf(`${nonce} ${upstream} ${address}`);
      const names = this.#names.get(upstream) ?? `#${upstream.toString(16)}`;
      const affinityKeys = [{ by: this.#by, key, names, address, isArithmetic: false, idleMs: movedIdleMs }];
      verified.push({ upstream, address, issuedMs, nonce, scope, isOldKey, affinityKeys, prefix });
    }
    // A browser keeps a partitioned cookie beside an unpartitioned one of the same name, and sends the older one first.
    const rankOf = ({ issuedMs, scope }: Verified): number => issuedMs + (scope === 'partitioned' ? 1 : 0);
    return verified.sort((a, b) => rankOf(b) - rankOf(a));
  }

  /** Browsers accept a `__Host-` cookie only from this exact host over TLS, so a sibling subdomain cannot plant one. It can have no domain. */
  #prefixFor(request: AffinityRequest): NamePrefix {
    if (!this.#isSecure(request)) return '';
    return this.#method.domain === undefined ? '__Host-' : '__Secure-';
  }

  #nameFor(request: AffinityRequest): string {
    return this.#prefixFor(request) + this.#name;
  }
}

const sites = {
  strict: { sameSite: 'strict' },
  lax: { sameSite: 'lax' },
  shared: { sameSite: 'none' },
  partitioned: { sameSite: 'none', partitioned: true },
  // Safari, and other browsers in private windows, keep no other cookie in a frame.
  none: { sameSite: 'none', partitioned: true },
} as const;

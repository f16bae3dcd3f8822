import type {
  AffinityRequest,
  ChoiceInputs,
  EndpointRef,
  SessionId,
  SipKey,
  VersionPlan,
  VersionRules,
} from '@limpet/core';
import { chooseVersion, defaultPool, versionSlotOf } from '@limpet/core';
import { classifyRequest, isWriteOfPage } from '../rules/page-requests.ts';
import type { CookieVersion } from '../rules/shared-versions.ts';
import { InsertedCookie } from './inserted-cookie.ts';
import { tagOf } from './pin-cookie.ts';

/** Keeps a user on one version until there is a session, whose id contains the version. */
export const versionCookie = 'limpet-version';
/** Keeps a user on one node, in an app without Limpet's sessions. */
export const nodeCookie = 'limpet-node';

/** The version for a user without a session. */
export interface VersionAssignment {
  readonly versionSlot: number;
  /** The request names no version, so it was drawn at random. Affinity to a node takes precedence over it. */
  readonly isDrawn?: true;
  /** Null if the user already has the cookie. */
  readonly setCookie: string | null;
  /** The user may have a cookie that the browser has left out of this request, and `setCookie` would replace it. */
  readonly mayReplace?: true;
}

/** Assigns users without a session to a version of the app, and keeps them on it. */
export class VersionPins {
  readonly #plan: VersionPlan;
  readonly #cookie: InsertedCookie;
  /** A user without a session may be given one of several versions. The two versions of a plain deploy count as one. */
  readonly isOpen: boolean;
  /** A deploy keeps an old version for open pages. */
  readonly hasKept: boolean;
  /** A deploy is about to replace the main version, and may be moving its sessions in steps. */
  readonly isMoving: boolean;
  /** Other machines may have created a user's session and cookie. */
  readonly isShared: boolean;
  /** Users are divided among several versions, by a canary or by the steps of a deploy. */
  readonly isSplit: boolean;
  /** The version slot for users to whom no rule applies. While a rollout leaves the main version, it is that of its successor. */
  readonly usualVersionSlot: number;
  /** The versions that a browser may have a page of, the newest first: that of a deploy, the main one and the kept ones. */
  readonly assetVersionSlots: readonly number[];
  readonly #kept: NonNullable<VersionPlan['kept']>;
  /** By name, including the kept versions and the one that a deploy is about to replace. */
  readonly #versionSlots: ReadonlyMap<string, number>;
  /** The cookie of each promoted canary, and the version that runs its code now. */
  readonly #promoted: readonly (EndpointRef & { readonly to: string })[];

  constructor(plan: VersionPlan, rankKey: SipKey, macKeys: readonly SipKey[]) {
    this.#plan = plan;
    this.#kept = plan.kept ?? [];
    const { main, move } = plan;
    this.#versionSlots = new Map([
      ...Object.entries(plan.versionSlots),
      ...(move === undefined ? [] : [[main, move.fromVersionSlot] as const]),
      ...this.#kept.map(({ name, versionSlot }) => [name, versionSlot] as const),
    ]);
    this.hasKept = this.#kept.length > 0;
    this.isMoving = move !== undefined;
    this.isShared = plan.builds !== undefined;
    const open = Object.values(plan.versionSlots);
    this.isSplit = open.length > 1 || this.isMoving;
    this.usualVersionSlot = plan.versionSlots[plan.main] ?? open[0] ?? 0;
    this.isOpen = this.#versionSlots.size > (this.isMoving ? 2 : 1);
    this.assetVersionSlots = [move?.to ?? [], main, this.#kept.map(({ name }) => name)]
      .flat()
      .flatMap((name) => this.#versionSlots.get(name) ?? []);
    this.#promoted = (plan.promoted ?? []).map(({ name, versionSlot, digest, to }) => ({
      ...cookieValueOf(name, versionSlot, digest === undefined ? undefined : { digest, isCanary: true }),
      to,
    }));
    const recalls = new Map(Object.entries(plan.recalls ?? {}));
    const upstreams = [
      ...Array.from(this.#versionSlots, ([name, versionSlot]) => ({
        ...this.#cookieValueOf(name),
        // A canary that is started again has the same cookie, but not the users of its earlier run.
        sinceMs: this.isCanary(versionSlot) ? recalls.get(name) : undefined,
      })),
      ...this.#promoted,
    ];
    const method = { kind: 'insert', cookie: versionCookie, lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
    this.#cookie = new InsertedCookie(method, { name: defaultPool, upstreams }, rankKey, macKeys);
  }

  get main(): string {
    return this.#plan.main;
  }

  has(versionSlot: number): boolean {
    return this.nameOf(versionSlot) !== null;
  }

  nameOf(versionSlot: number | null): string | null {
    return [...this.#versionSlots].find(([, one]) => one === versionSlot)?.[0] ?? null;
  }

  isKept(versionSlot: number | null): boolean {
    return this.#kept.some((version) => version.versionSlot === versionSlot);
  }

  isCanary(versionSlot: number): boolean {
    return this.#plan.builds?.[this.nameOf(versionSlot) ?? '']?.isCanary === true;
  }

  hasShare(versionSlot: number): boolean {
    return (this.#plan.shares[this.nameOf(versionSlot) ?? ''] ?? 0) > 0;
  }

  findCookieVersion(request: AffinityRequest, nowMs: number): CookieVersion {
    const [shown] = this.#cookie.find(request, nowMs);
    if (shown === undefined) return 'no-cookie';
    const alike = [...this.#versionSlots].filter(([name]) => this.#cookieValueOf(name).name === shown.names);
    const exact = alike.find(([name]) => this.#cookieValueOf(name).address === shown.address);
    const found = exact ?? (this.isShared && alike.length === 1 ? alike[0] : undefined);
    return found?.[1] ?? this.#versionSlots.get(this.#findPromoted(request, nowMs) ?? '') ?? 'not-here';
  }

  /** If the user has the cookie of a promoted canary, the version that has come from it. */
  #findPromoted(request: AffinityRequest, nowMs: number): string | undefined {
    if (this.#promoted.length === 0) return undefined;
    const [shown] = this.#cookie.find(request, nowMs);
    return this.#promoted.find(({ name, address }) => name === shown?.names && address === shown.address)?.to;
  }

  #versionSlotInCookie(request: AffinityRequest, nowMs: number): number | null {
    const found = this.findCookieVersion(request, nowMs);
    return typeof found === 'number' ? found : null;
  }

  #cookieValueOf(name: string): EndpointRef {
    return cookieValueOf(name, this.#versionSlots.get(name) ?? 0, this.#plan.builds?.[name]);
  }

  /** Null if no version has this name, or if its users are being moved to another. */
  versionSlotOf(version: string): number | null {
    return Object.hasOwn(this.#plan.versionSlots, version) ? (this.#plan.versionSlots[version] ?? null) : null;
  }

  /**
   * The version that the request asks for, else the one in the user's cookie, else one that is drawn. `draw`: in [0, 1). A user with a
   * `sealed` session is not new, so no share applies.
   */
  assign(
    request: AffinityRequest,
    moment: ChoiceInputs,
    draw: number,
    sealed: SessionId | null = null,
  ): VersionAssignment {
    if (this.hasKept && classifyRequest(request) === 'in-page') return this.#assignToPage(request, moment.nowMs);
    const named = this.#findAsked(request) ?? this.#findPinned(request, moment.nowMs);
    const version = named ?? (sealed === null ? this.#drawByShare(request, draw) : this.#versionOfSealed(sealed));
    const versionSlot = this.#versionSlots.get(version) ?? 0;
    if (this.#leavesKept(request)) return { versionSlot, setCookie: null };
    const assignment = { versionSlot, setCookie: this.pin(request, version, moment) };
    if (named !== null) return assignment;
    const mayReplace = this.#cookie.mayBeOmitted(request, moment.nowMs);
    return { ...assignment, isDrawn: true, ...(mayReplace && { mayReplace }) };
  }

  /** While a version is kept, a request of an open page goes to the version that has served the page. */
  #assignToPage(request: AffinityRequest, nowMs: number): VersionAssignment {
    const versionSlot = this.#versionSlotInCookie(request, nowMs);
    // The cookie of a node may come from another machine, where that node has another version.
    if (versionSlot !== null && this.isShared) return { versionSlot, setCookie: null };
    return { versionSlot: versionSlot ?? this.#versionSlotOfUnmarkedPage(request), setCookie: null, isDrawn: true };
  }

  /**
   * Each page load since the oldest kept version was replaced has set the cookie, so a browser without it has an older page. But a read
   * with no cookie of Limpet may have lost them on its way, to an asset host or in a CDN.
   */
  #versionSlotOfUnmarkedPage(request: AffinityRequest): number {
    const hasAllCookies = request.header('cookie')?.includes(`${nodeCookie}=`) || isWriteOfPage(request);
    const oldest = this.#kept.at(-1);
    return hasAllCookies && oldest !== undefined ? oldest.versionSlot : this.usualVersionSlot;
  }

  /** Whether the node of a kept version must let this user go. `KeptVersionRoute` then sets the cookie of a page. */
  #leavesKept(request: AffinityRequest): boolean {
    return this.hasKept && (classifyRequest(request) === 'page-load' || !this.isSplit);
  }

  /** The version in the request's `--version-header` or `--version-cookie`. */
  #findAsked(request: AffinityRequest): string | null {
    return this.#chooseBy({ ...this.#plan, shares: {} }, request, 0);
  }

  /** The version in Limpet's own cookie, unless it is kept or gone. */
  #findPinned(request: AffinityRequest, nowMs: number): string | null {
    const versionSlot = this.#versionSlotInCookie(request, nowMs);
    return this.isKept(versionSlot) ? null : this.nameOf(versionSlot);
  }

  /** As with other stores, a session stays in the canary in which it has begun. */
  #versionOfSealed(session: SessionId): string {
    const versionSlot = versionSlotOf(session);
    return (this.isCanary(versionSlot) ? this.nameOf(versionSlot) : null) ?? this.main;
  }

  #drawByShare(request: AffinityRequest, draw: number): string {
    return this.#chooseBy({ ...this.#plan, header: null, cookie: null }, request, draw) ?? this.main;
  }

  #chooseBy(rules: VersionRules, request: AffinityRequest, draw: number): string | null {
    const isKnown = (version: string): boolean => this.versionSlotOf(version) !== null;
    return chooseVersion(rules, (name) => request.header(name), isKnown, draw)?.version ?? null;
  }

  /** The Set-Cookie line that pins a user to this version. Null if the user is already pinned to it, or the version is unknown. */
  pin(request: AffinityRequest, version: string, moment: ChoiceInputs): string | null {
    // Another machine may not have promoted its canary yet, and would send a user with the new cookie to the old version.
    if (this.isShared && this.#findPromoted(request, moment.nowMs) === version) return null;
    return this.#cookie.renew(request, this.#cookieValueOf(version), moment);
  }

  pinVersionSlot(request: AffinityRequest, versionSlot: number, moment: ChoiceInputs): string | null {
    const name = this.nameOf(versionSlot);
    return name === null ? null : this.pin(request, name, moment);
  }
}

/**
 * On one machine, a name is used again after a rollback, and a version slot is not. Among machines the file tells the version, and
 * where versions have the same file, the name. A canary has to match in both.
 */
function cookieValueOf(
  name: string,
  versionSlot: number,
  build?: NonNullable<VersionPlan['builds']>[string],
): EndpointRef {
  if (build === undefined) return { name, address: versionSlot };
  return { name: build.isCanary ? `${build.digest} ${name}` : build.digest, address: tagOf(name) };
}

import {
  familyOf,
  invitesSharedCaches,
  isMidShift,
  type Member,
  type PinTarget,
  placementRingOf,
  type SessionFamily,
  type SessionId,
  servingVersionSlot,
  sessionPinsMax,
  versionSlotOf,
  versionSlotOfMember,
} from '@limpet/core';
import { type VersionPins, versionCookie } from '../affinity/version-pins.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { classifyRequest, isAssetMissing, isAssetRequest } from '../rules/page-requests.ts';
import { decideSharedVersion } from '../rules/shared-versions.ts';
import { choiceInputsNow, ResponseForAffinity } from '../state/affinity-request.ts';
import type { ProxyRequest, RequestServices } from './request.ts';

export interface MoveContext extends RequestServices {
  /** Asks the supervisor to move this user's sessions. False: there is no supervisor. */
  readonly moveUser: (family: SessionFamily, to: PinTarget) => boolean;
}

/** Whether the request needs a `KeptVersionRoute`. While sessions move in steps, only the files of a build do. */
export function needsVersionRoute(request: ProxyRequest): boolean {
  const { hasKept, isMoving } = request.settings.versions;
  return hasKept || (isMoving && isAsset(request));
}

const isAsset = ({ affinityRequest, body }: ProxyRequest): boolean =>
  classifyRequest(affinityRequest) !== 'page-load' && body.kind === 'whole' && isAssetRequest(affinityRequest);

/**
 * One request while a deploy keeps an old version. The requests of an open page stay on the page's version. A page load first moves the
 * user's sessions to the main version, as a pin link does, so they have one primary at all times. A script or style that the user's
 * version lacks belongs to a page in another tab, and is looked up in the other versions.
 */
export class KeptVersionRoute {
  /** The version in which an asset is being looked up; null for the user's own. */
  lookupVersionSlot: number | null = null;
  /** The request is for a file of a build. */
  readonly isAsset: boolean;
  readonly #context: MoveContext;
  readonly #request: ProxyRequest;
  readonly #versions: VersionPins;
  readonly #kind: ReturnType<typeof classifyRequest>;
  /** The versions in which the asset is still to be looked up. */
  #untried: readonly number[];
  #hasAskedToMove = false;

  constructor(context: MoveContext, request: ProxyRequest) {
    this.#context = context;
    this.#request = request;
    this.#versions = request.settings.versions;
    this.#kind = classifyRequest(request.affinityRequest);
    this.isAsset = isAsset(request);
    const { view } = context.cluster;
    const servesSeveral = this.#versions.hasKept || (view !== null && isMidShift(view));
    this.#untried = this.isAsset && servesSeveral ? this.#versions.assetVersionSlots : [];
  }

  /** What an attempt has to wait for, or null. When half of the deadline is over, the request goes to whichever version serves. */
  prepare(): Promise<unknown> | null {
    if (!this.#versions.hasKept) return null;
    const request = this.#request;
    const { session } = request;
    const isOld = (): boolean => session !== null && this.#versions.isKept(this.#versionSlotOf(session));
    if (session !== null && this.#kind !== 'in-page' && !this.#hasAskedToMove && isOld()) {
      this.#hasAskedToMove = true;
      // Without a supervisor the user stays on the old version, page and all.
      if (this.#context.moveUser(familyOf(session), { kind: 'version', name: this.#versions.main }))
        return request
          .waitUntil(() => !isOld(), request.waitLeftMs / 2)
          .then((hasMoved) => hasMoved || this.#stay(session));
    }
    // The only node of an old version is back in a moment after a crash, and another version may not understand its page.
    return this.#kind === 'page-load' || this.#isUp()
      ? null
      : request.waitUntil(() => this.#isUp(), request.waitLeftMs / 2);
  }

  /** Whether to discard the response and look the asset up in another version. */
  isMiss(head: ResponseHead, member: Member): boolean {
    const versionSlot = versionSlotOfMember(member);
    if (!isAssetMissing(head.status, head.fields.first('content-type'))) return false;
    this.#untried = this.#untried.filter((one) => one !== versionSlot && one !== this.lookupVersionSlot);
    const [next] = this.#untried;
    if (next === undefined) return false;
    this.#lookUpIn(next);
    return true;
  }

  readHead(head: ResponseHead, versionSlot: number): void {
    if (!head.isFinal) return;
    // That version has seen no session, so its cookie would replace the user's.
    if (this.lookupVersionSlot !== null) head.removeCookies();
    else if (this.#kind === 'page-load') markPage(this.#request, head, versionSlot);
  }

  /**
   * Sends the next attempt to another version, as the request of a visitor without a session. With its session, the request would be
   * routed to the session's primary again, which is in the version that lacks the asset.
   */
  #lookUpIn(versionSlot: number): void {
    this.lookupVersionSlot = versionSlot;
    this.#request.session = null;
    this.#request.isAssetLookup = true;
  }

  /** The old version serves this page after all, so the move must not happen in the middle of it. */
  #stay(session: SessionId): void {
    const name = this.#versions.nameOf(this.#versionSlotOf(session));
    if (name !== null) this.#context.moveUser(familyOf(session), { kind: 'version', name });
  }

  #versionSlotOf(session: SessionId): number | null {
    const { view } = this.#context.cluster;
    if (view === null) return null;
    const placementRing = placementRingOf(view);
    const versionSlot = servingVersionSlot(placementRing, session);
    return this.#versions.has(versionSlot) ? versionSlot : placementRing.rules.main;
  }

  #isUp(): boolean {
    const { session, assignment } = this.#request;
    const { view, settings } = this.#context.cluster;
    const versionSlot =
      this.lookupVersionSlot ?? (session === null ? (assignment?.versionSlot ?? null) : this.#versionSlotOf(session));
    // The version may end during the wait.
    if (versionSlot === null || settings?.versions.has(versionSlot) !== true) return true;
    return view?.ring.some((node) => versionSlotOfMember(view.members[node]) === versionSlot) === true;
  }
}

/** Moves a session that another machine may have created to the version in the user's cookie. Returns what to wait for, or null. */
export function followVersionCookie(
  { cluster, moveUser }: MoveContext,
  request: ProxyRequest,
): Promise<unknown> | null {
  const { session, affinityRequest, settings } = request;
  const { versions } = settings;
  if (session === null || cluster.view === null) return null;
  const placementRing = placementRingOf(cluster.view);
  const served = servingVersionSlot(placementRing, session);
  const wanted = decideSharedVersion(versions, {
    created: versionSlotOf(session),
    served: versions.has(served) ? served : placementRing.rules.main,
    inCookie: versions.findCookieVersion(affinityRequest, Date.now()),
    isPinned: placementRing.pins.has(familyOf(session)),
    isInPage: classifyRequest(affinityRequest) === 'in-page',
  });
  const name = versions.nameOf(wanted);
  if (name === null || placementRing.pins.size >= sessionPinsMax) return null;
  if (!moveUser(familyOf(session), { kind: 'version', name })) return null;
  const hasMoved = () => cluster.view !== null && servingVersionSlot(placementRingOf(cluster.view), session) !== served;
  return request.waitUntil(hasMoved, request.waitLeftMs / 2);
}

/** Sets the cookie by which the later requests of a page show its version. */
function markPage({ settings, affinityRequest }: ProxyRequest, head: ResponseHead, versionSlot: number): void {
  const cookie = settings.versions.pinVersionSlot(affinityRequest, versionSlot, choiceInputsNow());
  if (cookie !== null) head.addCookies([cookie]);
}

/** Whether only the version cookie can tell, after the next deploy, from which version this user has loaded a page. */
function needsCookieAhead({ settings, session, head }: ProxyRequest): boolean {
  const { versions, keepOldMs } = settings;
  // While a version is kept, `KeptVersionRoute` sets the cookie.
  if (versions.hasKept) return false;
  // Beside a canary, a visitor gets the cookie when a version is chosen for them.
  if (session === null && versions.isOpen) return false;
  // A session tells its user's version, unless another machine may have created it.
  if (session !== null && !versions.isShared) return false;
  // With `--keep-old` in the configuration, the next deploy will keep this version.
  if (keepOldMs > 0) return true;
  // A cookie that the user already has may name the version of a page that another machine has served.
  return versions.isShared && head.cookie?.includes(`${versionCookie}=`) === true;
}

/** Sets the version cookie on a page before a deploy needs it, unless the page is meant for shared caches. */
export function markPageAhead(request: ProxyRequest, head: ResponseHead, versionSlot: number): void {
  if (!needsCookieAhead(request) || classifyRequest(request.affinityRequest) !== 'page-load') return;
  if (!invitesSharedCaches(new ResponseForAffinity(head), Date.now())) markPage(request, head, versionSlot);
}

import { type Member, versionSlotOfMember } from '@limpet/core';
import type { ResponseHead } from '../http/response-head.ts';
import { decideCaching } from '../rules/version-caching.ts';
import {
  followVersionCookie,
  KeptVersionRoute,
  type MoveContext,
  markPageAhead,
  needsVersionRoute,
} from './kept-versions.ts';
import type { ProxyRequest } from './request.ts';

/** What the versions of the app mean for one user's request: what it waits for, who may cache its response, and which cookie that sets. */
export class VersionRoute {
  readonly #context: MoveContext;
  readonly #request: ProxyRequest;
  /** Null unless the request may belong to a page of another version. */
  readonly #kept: KeptVersionRoute | null;

  constructor(context: MoveContext, request: ProxyRequest) {
    this.#context = context;
    this.#request = request;
    this.#kept = needsVersionRoute(request) ? new KeptVersionRoute(context, request) : null;
  }

  /** The version in which an asset is being looked up; null for the user's own. */
  get lookupVersionSlot(): number | null {
    return this.#kept?.lookupVersionSlot ?? null;
  }

  /** What an attempt has to wait for, such as the move of its session to another version; null if nothing. */
  prepare(isFirstAttempt: boolean): Promise<unknown> | null {
    const { isShared, isOpen } = this.#request.settings.versions;
    const moving = isShared && isOpen && isFirstAttempt ? followVersionCookie(this.#context, this.#request) : null;
    return moving?.then(() => this.#kept?.prepare()) ?? this.#kept?.prepare() ?? null;
  }

  /** Whether to discard the response and look the asset up in another version. */
  isMiss(head: ResponseHead, member: Member): boolean {
    return this.#kept?.isMiss(head, member) === true;
  }

  /** Keeps the response from the caches that could give it to a user of another version. */
  restrictCaching(head: ResponseHead, member: Member): void {
    const { settings, assignment, session } = this.#request;
    const { versions } = settings;
    const caching = decideCaching({
      isSplit: versions.isSplit,
      isMain: versionSlotOfMember(member) === versions.usualVersionSlot,
      isShown: session !== null || assignment?.isDrawn !== true,
      dependsOnPage: this.#kept?.isAsset === false,
    });
    if (caching !== 'any') head.makePrivate(caching === 'none');
  }

  /** `keepsCookie`: the version that was drawn for the user must not be recorded. */
  setCookies(head: ResponseHead, versionSlot: number, keepsCookie: boolean): void {
    const { settings, assignment } = this.#request;
    this.#kept?.readHead(head, versionSlot);
    if (settings.keepOldMs > 0 || settings.versions.isShared) markPageAhead(this.#request, head, versionSlot);
    if (assignment?.setCookie && !keepsCookie) head.addCookies([assignment.setCookie]);
  }
}

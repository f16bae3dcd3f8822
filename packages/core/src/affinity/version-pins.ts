import type { SipKey } from '../base/siphash.ts';
import { chooseVersion } from '../placement/versions.ts';
import type { VersionPlan } from '../protocol/welcome.ts';
import { defaultPool } from '../upstreams/pool.ts';
import type { AffinityRequest, ChoiceInputs } from './affinity-request.ts';
import { InsertedCookie } from './inserted-cookie.ts';

/** Keeps the version that a user has first seen until he has a session, whose id says it. */
const cookie = 'limpet-version';

/** What a user without a session is to see. */
export interface VersionAssignment {
  readonly arm: number;
  /** Drawn at random, because the request names no version: a node that already knows the user goes before it. */
  readonly isDrawn?: true;
  /** The Set-Cookie that he is to get; null: he has it. */
  readonly setCookie: string | null;
}

/** Which version of the app users without a session see: each one all the time. */
export class VersionPins {
  readonly #plan: VersionPlan;
  readonly #cookie: InsertedCookie;
  /** There are several versions. */
  readonly isOpen: boolean;

  constructor(plan: VersionPlan, rankKey: SipKey, macKeys: readonly SipKey[]) {
    this.#plan = plan;
    this.isOpen = Object.keys(plan.arms).length > 1;
    const upstreams = Object.keys(plan.arms).map((name) => ({ name }));
    const method = { kind: 'insert', cookie, lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
    this.#cookie = new InsertedCookie(method, { name: defaultPool, upstreams }, rankKey, macKeys);
  }

  /** Null: no version has this name, or its users are on their way elsewhere. */
  armOf(version: string): number | null {
    return Object.hasOwn(this.#plan.arms, version) ? (this.#plan.arms[version] ?? null) : null;
  }

  /** `draw`: in [0, 1). */
  greet(visit: AffinityRequest, moment: ChoiceInputs, draw: number): VersionAssignment {
    const { main, arms } = this.#plan;
    const isKnown = (name: string): boolean => Object.hasOwn(arms, name);
    const pinned = this.#cookie
      .find(visit, moment.nowMs)
      .flatMap(({ names }) => names ?? [])
      .find(isKnown);
    const asked = chooseVersion({ ...this.#plan, shares: {} }, visit.header, isKnown, draw);
    const drawn = chooseVersion({ ...this.#plan, header: null, cookie: null }, visit.header, isKnown, draw);
    const version = asked?.version ?? pinned ?? drawn?.version ?? main;
    const isDrawn = asked === null && pinned === undefined;
    return {
      arm: arms[version] ?? 0,
      setCookie: this.pin(visit, version, moment),
      ...(isDrawn && { isDrawn }),
    };
  }

  /** The Set-Cookie by which a user without a session sees this version from now on. Null: he does, or there is none of this name. */
  pin(visit: AffinityRequest, version: string, moment: ChoiceInputs): string | null {
    return this.#cookie.renew(visit, { name: version, address: 0 }, moment);
  }
}

import type { PoolPlan } from '@limpet/config';
import type { HeaderLookup } from '@limpet/core';
import { chooseVersion, mainVersion, noVersionRules, type UpstreamPlan, type VersionRules } from '@limpet/core';

interface NamedUpstream {
  readonly name: string;
}

/** The version chosen for a new user. */
export interface WantedVersion {
  readonly version: string;
  /** The request asks for this version. Otherwise it was drawn at random, and the user's new-client group may override it. */
  readonly isNamed: boolean;
}

/** Knows the version of each upstream in a pool, and assigns users to versions. */
export class PoolVersions {
  /** The pool has several versions, and its rules send new users to another than the main one. */
  readonly isSplit: boolean;
  /** The version for users to whom no rule applies; null: the pool has no other. */
  readonly usual: string | null;
  readonly #rules: VersionRules;
  /** By upstream. */
  readonly #labels: ReadonlyMap<string, string>;

  /** `former`: upstreams that have left the pool. Their users keep their version. */
  constructor({ upstreams, versions = noVersionRules }: PoolPlan, former: readonly UpstreamPlan[]) {
    this.#rules = versions;
    const present = new Set(upstreams.map(({ version = mainVersion }) => version));
    const isChosen = (version: string): boolean => version !== mainVersion && (versions.shares[version] ?? 0) > 0;
    const whole = [...present].find((version) => (versions.shares[version] ?? 0) >= 100);
    const hasShares = whole === undefined && ([...present].some(isChosen) || !present.has(mainVersion));
    this.isSplit = present.size > 1 && (hasShares || versions.header !== null || versions.cookie !== null);
    this.usual = present.size > 1 ? (whole ?? mainVersion) : null;
    this.#labels = new Map(
      [...former, ...upstreams].map(({ name, version = mainVersion }): [string, string] => [name, version]),
    );
  }

  of(upstream: string): string {
    return this.#labels.get(upstream) ?? mainVersion;
  }

  /** `there`: the upstreams configured to get new clients; a version without one is never chosen. `draw`: in [0, 1). */
  choose(request: HeaderLookup, there: readonly NamedUpstream[], draw: number): WantedVersion {
    const isKnown = (version: string): boolean => there.some(({ name }) => this.of(name) === version);
    const choice = chooseVersion(this.#rules, (name) => request.header(name), isKnown, draw);
    return choice === null
      ? { version: mainVersion, isNamed: false }
      : { version: choice.version, isNamed: choice.by !== 'share' };
  }

  /** The upstreams in `open` that run this version. Falls back to those of the main version, then to all. */
  upstreamsOf<Upstream extends NamedUpstream>(version: string, open: readonly Upstream[]): readonly Upstream[] {
    for (const first of [version, mainVersion]) {
      const own = open.filter(({ name }) => this.of(name) === first);
      if (own.length > 0) return own;
    }
    return open;
  }
}

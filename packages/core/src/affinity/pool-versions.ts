import { chooseVersion, noVersionRules, type VersionRules } from '../placement/versions.ts';
import { mainVersion, type PoolPlan, type UpstreamPlan } from '../upstreams/pool.ts';
import type { AffinityRequest } from './affinity-request.ts';

interface NamedUpstream {
  readonly name: string;
}

/** The version that somebody new is to see. */
export interface WantedVersion {
  readonly version: string;
  /** His request names it. Else it was drawn, and he may as well be with others who came with him. */
  readonly isNamed: boolean;
}

/** What the upstreams of a pool run, and who sees which of it. */
export class PoolVersions {
  readonly #rules: VersionRules;
  /** By upstream. */
  readonly #labels: ReadonlyMap<string, string>;

  /** `former`: upstreams that the pool had. Their users are still of a version. */
  constructor({ upstreams, versions = noVersionRules }: PoolPlan, former: readonly UpstreamPlan[]) {
    this.#rules = versions;
    this.#labels = new Map(
      [...former, ...upstreams].map(({ name, version = mainVersion }): [string, string] => [name, version]),
    );
  }

  of(upstream: string): string {
    return this.#labels.get(upstream) ?? mainVersion;
  }

  /** `there`: those whom newcomers may be given to. A version without any of them is none. `draw`: in [0, 1). */
  choose({ header }: Pick<AffinityRequest, 'header'>, there: readonly NamedUpstream[], draw: number): WantedVersion {
    const isKnown = (version: string): boolean => there.some(({ name }) => this.of(name) === version);
    const choice = chooseVersion(this.#rules, header, isKnown, draw);
    return choice === null
      ? { version: mainVersion, isNamed: false }
      : { version: choice.version, isNamed: choice.by !== 'share' };
  }

  /** Those of `open` who take a user of this version: its own; without any the main one's, and without those whoever is left. */
  takers<Upstream extends NamedUpstream>(version: string, open: readonly Upstream[]): readonly Upstream[] {
    for (const first of [version, mainVersion]) {
      const own = open.filter(({ name }) => this.of(name) === first);
      if (own.length > 0) return own;
    }
    return open;
  }
}

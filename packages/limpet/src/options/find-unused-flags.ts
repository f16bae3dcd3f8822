import { flagOf, type Settings } from './options.ts';
import type { ResolvedOptions } from './resolve-options.ts';
import { type PoolSettings, poolOptionNames } from './upstreams/pool-options.ts';

/** These pool options also apply to the nodes of an app. */
const ofNodes: ReadonlySet<keyof PoolSettings> = new Set(['stickiness', 'failback']);

/**
 * Finds upstream flags that have no effect, because there is no upstream or every pool overrides them. Keys of a configuration file are not
 * reported, because the file may serve other starts too.
 */
export function findUnusedFlags(
  settings: Settings,
  origins: ResolvedOptions['origins'],
  hasApp: boolean,
): readonly string[] {
  const { upstream, pools } = settings;
  return poolOptionNames
    .filter((name) => name !== 'upstream' && origins[name] === 'flag')
    .filter((name) => !(hasApp && ofNodes.has(name)) && upstream.length === 0)
    .filter((name) => !pools.some((pool) => pool[name] === null))
    .map((name) => `${flagOf(name)} has no effect: it applies to upstreams, and no pool uses it`);
}

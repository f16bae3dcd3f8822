import { flagOf, type Settings } from './options.ts';
import type { ResolvedOptions } from './resolve-options.ts';
import { type PoolSettings, poolOptionNames } from './upstreams/pool-options.ts';

/** What the nodes of an app follow, too. */
const ofNodes: ReadonlySet<keyof PoolSettings> = new Set(['stickiness', 'failback']);

/**
 * Flags about upstreams that nothing would follow: there are none, or every pool says something else itself. In a configuration file they
 * may be for another start.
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
    .map((name) => `${flagOf(name)} has no effect: it is about upstreams, and no pool would follow it`);
}

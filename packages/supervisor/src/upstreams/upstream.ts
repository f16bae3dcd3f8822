import type { PoolWatch } from './pool-watch.ts';
import type { UpstreamTotals } from './upstream-totals.ts';

/** One upstream in its pool, with all that this process knows of it. */
export interface Upstream {
  readonly watch: PoolWatch;
  readonly pool: string;
  readonly name: string;
  readonly version: string;
  readonly requestsMax: number | null;
  readonly ledger: UpstreamTotals;
}

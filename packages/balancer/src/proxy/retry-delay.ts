import {
  compareViews,
  type Member,
  planBackoff,
  type RetryWait,
  unreachable,
  type View,
  type ViewNumber,
} from '@limpet/core';
import { momentsMs, refreshMs } from '../limits/limits.ts';
import { openTo } from '../rules/route.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { ProxyRequest } from './request.ts';

/** After an attempt that did not run, waits for a change that could let the next one succeed. */
export class RetryDelay {
  readonly #cluster: ClusterState;
  readonly #request: ProxyRequest;
  readonly #isPinned: () => boolean;
  /** Number of 421 responses. */
  reroutes = 0;
  /** Failed connects in `#unsentView`. `#unsentBefore` counts those in earlier views. */
  unsent = 0;
  #unsentBefore = 0;
  #unsentView: View | null = null;

  /** `isPinned`: whether only one member has the user's state. */
  constructor(cluster: ClusterState, request: ProxyRequest, isPinned: () => boolean) {
    this.#cluster = cluster;
    this.#request = request;
    this.#isPinned = isPinned;
  }

  /** A member of this view could not be reached. */
  countUnsent(view: View): void {
    if (this.#unsentView !== view) {
      this.#unsentBefore += this.unsent;
      this.unsent = 0;
    }
    this.unsent += 1;
    this.#unsentView = view;
  }

  /** Returns false if the deadline passed without a change. `routed`: the view of the attempt. `named`: the one in the worker's 421. */
  async until(wait: RetryWait, member: Member, routed: View | null, named: ViewNumber | null): Promise<boolean> {
    if (wait === 'none') return true;
    if (this.#request.waitLeftMs === 0) return false;
    switch (wait) {
      case 'refresh':
        await this.#refresh(routed, named);
        break;
      case 'moment':
        await this.#dropped(member);
        break;
      case 'view':
        if (!(await this.#request.waitUntil(() => this.#cluster.view !== this.#unsentView))) return false;
        break;
      default:
        unreachable(wait);
    }
    // A new view is reason enough for another attempt. It wakes all requests together, so they keep their order.
    const backoffMs = planBackoff(this.reroutes + this.#unsentBefore + this.unsent, Math.random());
    await this.#request.waitUntil(() => this.#cluster.view !== routed, backoffMs);
    return true;
  }

  /** After a 421, waits for the view that the worker has named, or for any after `routed`. That may have come during the attempt. */
  async #refresh(routed: View | null, named: ViewNumber | null): Promise<void> {
    const ours = this.#cluster.view;
    if (ours === null) return;
    const isNamed = (): boolean =>
      named !== null && this.#cluster.view !== null && compareViews(this.#cluster.view, named) >= 0;
    if (named !== null && compareViews(named, ours) > 0) await this.#request.waitUntil(isNamed);
    else await this.#request.waitUntil(() => this.#cluster.view !== routed, refreshMs);
  }

  /** After a failed connect, waits briefly for a view without the member. */
  async #dropped(member: Member): Promise<void> {
    const { table } = this.#cluster;
    const others = table === null ? 0 : openTo(table, null).length - 1;
    // A request without affinity goes to another member at once; once every one was tried, only waiting helps.
    if (!this.#isPinned() && this.unsent <= others) return;
    await this.#request.waitUntil(() => !this.#cluster.isListed(member), momentsMs[this.unsent - 1]);
  }
}

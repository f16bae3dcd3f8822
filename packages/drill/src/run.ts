import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError, messageOf } from '@limpet/core';
import { DrillClient } from './client.ts';
import { type AppPlan, DrillCluster } from './cluster.ts';
import { DrillCounters } from './counters.ts';
import { randomEndpoint } from './endpoint.ts';
import { type FaultKind, faultTable } from './fault-kinds.ts';
import { countedMax, type FaultContext, type FaultRecord, injectFault } from './faults.ts';
import { DrillLoad, type DrillLoadOptions } from './load.ts';
import { NodeUptimes, Outages } from './outages.ts';
import { Random } from './random.ts';
import { SessionRegistry, type SessionTimeouts } from './session-registry.ts';

export interface DrillPlan extends AppPlan, DrillLoadOptions {
  readonly seed: number;
  /** Number of processes to kill, or null to run for `seconds`. */
  readonly kills: number | null;
  /** Minimum number of requests. */
  readonly requests: number;
  /** Time limit of the drill. */
  readonly seconds: number;
  /** These must match the cluster's flags. */
  readonly timeouts: SessionTimeouts;
  readonly faults: readonly FaultKind[];
  /** A note for the report about a skipped kind of fault, or null. */
  readonly skipped: string | null;
}

export interface DrillResult {
  readonly plan: DrillPlan;
  readonly counters: DrillCounters;
  readonly registry: SessionRegistry;
  readonly faults: readonly FaultRecord[];
  readonly seconds: number;
  readonly kills: number;
  readonly nodes: number;
  readonly balancers: number;
  readonly copies: number;
  /** Why the drill ended early, or null. */
  readonly trouble: string | null;
}

/** Load between the start and the first fault, and after the last one, in milliseconds. */
const calmMs = 1_000;
/** Pause between a settled cluster and the next fault. */
const betweenMs = { least: 20, most: 150 } as const;

/**
 * Starts a cluster, injects faults under load and checks every response. Aborting `signal` returns the result early. The cluster is always
 * stopped.
 */
export async function runDrill(
  plan: DrillPlan,
  onFault: (result: Pick<DrillResult, 'counters' | 'kills' | 'seconds'>, last: FaultRecord) => void,
  signal: AbortSignal,
): Promise<DrillResult> {
  const random = new Random(plan.seed);
  const endpoint = randomEndpoint();
  const cluster = new DrillCluster({ ...plan, endpoint });
  try {
    const { nodes, balancers, copies } = await cluster.start();
    const counters = new DrillCounters();
    const outages = new Outages();
    const client = new DrillClient(cluster.url, plan.connections + 2);
    const registry = new SessionRegistry(plan.sessions, plan.timeouts);
    const context = { client, endpoint, counters, outages, registry };
    // The load has its own generator: its draws depend on timing, and a seed must always give the same faults.
    const load = new DrillLoad(context, plan, new Random(plan.seed + 1));
    const faults: FaultRecord[] = [];
    const beganAt = performance.now();
    const secondsOf = (): number => (performance.now() - beganAt) / 1000;
    const killsOf = (): number => faults.reduce((sum, { kills }) => sum + kills, 0);
    let trouble: string | null = null;
    try {
      await load.start();
      await sleep(calmMs);
      const faultContext: FaultContext = {
        cluster,
        load,
        context,
        outages,
        random,
        recent: [],
        uptimes: new NodeUptimes(),
      };
      const weights = plan.faults.map((kind) => [kind, Math.max(1, faultTable[kind].weight)] as const);
      const isDone = (): boolean =>
        killsOf() >= (plan.kills ?? Number.POSITIVE_INFINITY) && counters.requests >= plan.requests;
      while (!signal.aborted && secondsOf() < plan.seconds && !isDone()) {
        const kind = random.weighed(weights);
        if (kind === null)
          throw new LimpetError('LIMPET_DRILL', { why: 'none of the requested faults can be injected' });
        const record = await injectFault(kind, faultContext);
        faults.push(record);
        onFault({ counters, kills: killsOf(), seconds: secondsOf() }, record);
        await sleep(random.whole(betweenMs.least, betweenMs.most));
      }
      await sleep(calmMs);
    } catch (error) {
      trouble = messageOf(error);
    }
    await load.end();
    client.close();
    const most = countedMax(faults);
    if (most > registry.heldMax)
      counters.addNote(`the cluster has counted ${most} sessions, the drill keeps ${registry.heldMax} at most`);
    if (plan.skipped !== null) counters.addNote(plan.skipped);
    const counts = { nodes: nodes.length, balancers: balancers.length, copies };
    return { plan, counters, registry, faults, seconds: secondsOf(), kills: killsOf(), ...counts, trouble };
  } finally {
    await cluster.stop();
  }
}

/** A drill passes if nothing was lost, doubled or failed, and it reached the requested kills and requests. */
export const isPassed = ({ counters, trouble, kills, plan }: DrillResult): boolean =>
  counters.isWhole && trouble === null && kills >= (plan.kills ?? 0) && counters.requests >= plan.requests;

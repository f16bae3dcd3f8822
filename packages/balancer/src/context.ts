import type { CrashSuspects, Member, PinTarget, SessionFamily } from '@limpet/core';
import type { AccessLog } from './access-log.ts';
import type { BodyBufferLimit } from './body-room.ts';
import type { ClusterState } from './cluster.ts';
import type { ConnectionBudget } from './connection-budget.ts';
import type { CrashQuarantine, RetryBudget } from './lane.ts';
import type { Logger } from './log.ts';
import type { OpenCounter, Semaphore } from './places.ts';
import type { Pools } from './pools/pools.ts';
import type { SessionRequests } from './session-requests.ts';
import type { Traffic } from './traffic.ts';
import type { NodeConnections } from './upstreams.ts';

/** The state that all requests of one balancer share. `To`: the connections to a node; the simulator has its own. */
export interface BalancerContext<To = NodeConnections> {
  readonly cluster: ClusterState;
  readonly upstreams: { get(member: Member): To; inFlight(member: Member): number };
  readonly pools: Pools;
  readonly suspects: CrashSuspects;
  readonly lane: CrashQuarantine;
  /** Limits the concurrent requests of each session. */
  readonly sessions: SessionRequests;
  readonly retries: RetryBudget;
  readonly bodies: BodyBufferLimit;
  /** Limits pending upgrades and open tunnels. */
  readonly tunnels: Semaphore;
  /** Limits the connections to all nodes and external upstreams. A tunnel has one of its own. */
  readonly budget: ConnectionBudget;
  /** HTTP/1 requests whose response the kernel has not taken completely. A balancer that stops waits for them. */
  readonly responses: OpenCounter;
  readonly traffic: Traffic;
  readonly accessLog: AccessLog;
  readonly log: Logger;
  /** Tells the supervisor that a connection to this node broke (P7). */
  readonly reset: (to: To) => void;
  /** Asks the supervisor to move this user's sessions. */
  readonly put: (family: SessionFamily, to: PinTarget) => void;
}

import type { Family, Member, Suspects, TravelTo } from '@limpet/core';
import type { AccessLog } from './access-log.ts';
import type { BodyRoom } from './body-room.ts';
import type { Cluster } from './cluster.ts';
import type { ConnectionBudget } from './connection-budget.ts';
import type { RetryLane, SerialLane } from './lane.ts';
import type { Log } from './log.ts';
import type { Places, Tally } from './places.ts';
import type { Pools } from './pools/pools.ts';
import type { SessionRequests } from './session-requests.ts';
import type { Traffic } from './traffic.ts';
import type { Upstream } from './upstreams.ts';

/** The state that all requests of one balancer share. `To`: the connections to a node; the simulator has its own. */
export interface BalancerContext<To = Upstream> {
  readonly cluster: Cluster;
  readonly upstreams: { get(member: Member): To; inFlight(member: Member): number };
  readonly pools: Pools;
  readonly suspects: Suspects;
  readonly lane: SerialLane;
  /** Limits the concurrent requests of each session. */
  readonly sessions: SessionRequests;
  readonly retries: RetryLane;
  readonly bodies: BodyRoom;
  /** Limits pending upgrades and open tunnels. */
  readonly tunnels: Places;
  /** Limits the connections to all nodes and external upstreams. A tunnel has one of its own. */
  readonly budget: ConnectionBudget;
  /** HTTP/1 requests whose response the kernel has not taken completely. A balancer that stops waits for them. */
  readonly answers: Tally;
  readonly traffic: Traffic;
  readonly accessLog: AccessLog;
  readonly log: Log;
  /** Tells the supervisor that a connection to this node broke (P7). */
  readonly reset: (to: To) => void;
  /** Asks the supervisor to move this user's sessions. */
  readonly put: (family: Family, to: TravelTo) => void;
}

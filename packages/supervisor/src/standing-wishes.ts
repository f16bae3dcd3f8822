import type { ClusterParts } from './cluster-parts.ts';
import type { ClusterEvent } from './events.ts';
import type { ClusterTotals } from './figures.ts';
import { FullNodes } from './full-nodes.ts';
import { Instances } from './instances.ts';
import { SingleNodeRestart } from './only-node.ts';
import { Operations } from './operations.ts';
import { Upstreams } from './pools/upstreams.ts';
import { Rebalancer } from './rebalancer.ts';
import { VersionTotals } from './version-book.ts';
import { Versions } from './versions.ts';
import type { ViewLoop } from './view-loop.ts';
import type { DesiredStateFile } from './wishes.ts';
import type { Workers } from './workers.ts';

export interface ControllersParts
  extends Pick<ClusterParts, 'options' | 'keys' | 'run' | 'control' | 'environment' | 'views'> {
  readonly desiredState: DesiredStateFile;
  readonly workers: Workers;
  readonly loop: ViewLoop;
  readonly figures: Pick<ClusterTotals, 'nodeTraffic' | 'process'>;
  readonly emit: (event: ClusterEvent) => void;
  /** What the balancers are welcomed with has changed. */
  readonly told: () => void;
}

/** All that an operator can wish of a cluster that runs, and that stands until he wishes something else. */
export interface Controllers {
  readonly instances: Instances;
  readonly operations: Operations;
  readonly versions: Versions;
  readonly upstreams: Upstreams;
  readonly totals: VersionTotals;
  readonly rebalancer: Rebalancer;
  readonly fullNodes: FullNodes;
  close(): void;
}

export function createControllers(parts: ControllersParts): Controllers {
  const { options, run, control, emit, figures } = parts;
  const { warn } = parts.environment;
  const operations = new Operations({
    ...parts,
    times: options,
    warn,
    onlyNode: new SingleNodeRestart(parts),
  });
  const totals = new VersionTotals(figures);
  const versions = new Versions({ ...parts, operations, totals });
  const upstreams = new Upstreams({ options, path: run.drains, control, emit, warn });
  const rebalancer = new Rebalancer({ ...parts, versions });
  const instances = new Instances(parts);
  const close = () => {
    for (const part of [instances, rebalancer, versions, upstreams, operations]) part.close();
  };
  const fullNodes = new FullNodes(options, warn);
  return { instances, operations, versions, upstreams, totals, rebalancer, fullNodes, close };
}

import type { ClusterParts } from './cluster-parts.ts';
import type { ClusterEvent } from './events.ts';
import type { Figures } from './figures.ts';
import { FullNodes } from './full-nodes.ts';
import { Instances } from './instances.ts';
import { OnlyNode } from './only-node.ts';
import { Operations } from './operations.ts';
import { Upstreams } from './pools/upstreams.ts';
import { Rebalancer } from './rebalancer.ts';
import { VersionBook } from './version-book.ts';
import { Versions } from './versions.ts';
import type { ViewLoop } from './view-loop.ts';
import type { WishBook } from './wishes.ts';
import type { Workers } from './workers.ts';

export interface StandingWishesParts
  extends Pick<ClusterParts, 'options' | 'keys' | 'run' | 'control' | 'places' | 'views'> {
  readonly wishes: WishBook;
  readonly workers: Workers;
  readonly loop: ViewLoop;
  readonly figures: Pick<Figures, 'nodeTraffic' | 'process'>;
  readonly emit: (event: ClusterEvent) => void;
  /** What the balancers are welcomed with has changed. */
  readonly told: () => void;
}

/** All that an operator can wish of a cluster that runs, and that stands until he wishes something else. */
export interface StandingWishes {
  readonly instances: Instances;
  readonly operations: Operations;
  readonly versions: Versions;
  readonly upstreams: Upstreams;
  readonly book: VersionBook;
  readonly rebalancer: Rebalancer;
  readonly fullNodes: FullNodes;
  close(): void;
}

export function openStandingWishes(parts: StandingWishesParts): StandingWishes {
  const { options, run, control, emit, figures } = parts;
  const { trouble } = parts.places;
  const operations = new Operations({
    ...parts,
    times: options,
    trouble,
    onlyNode: new OnlyNode(parts),
  });
  const book = new VersionBook(figures);
  const versions = new Versions({ ...parts, operations, book });
  const upstreams = new Upstreams({ options, path: run.drains, control, emit, trouble });
  const rebalancer = new Rebalancer({ ...parts, versions });
  const instances = new Instances(parts);
  const close = () => {
    for (const part of [instances, rebalancer, versions, upstreams, operations]) part.close();
  };
  const fullNodes = new FullNodes(options, trouble);
  return { instances, operations, versions, upstreams, book, rebalancer, fullNodes, close };
}

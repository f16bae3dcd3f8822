/**
 * Whether a site has one node, so that its app may count on being the only process, and no node can take over from another. A node that
 * is down or starting counts, because it will serve. `isWanted` leaves out those that the operator has drained or removed.
 */
export const hasOneNode = <Node>(nodes: readonly Node[], isWanted: (node: Node) => boolean = () => true): boolean =>
  nodes.filter(isWanted).length === 1;

/** Whether no other node serves at the moment. That can also happen in a site with several nodes, while the others are down. */
export const servesAlone = (node: string, serving: readonly string[]): boolean =>
  hasOneNode(serving) && serving[0] === node;

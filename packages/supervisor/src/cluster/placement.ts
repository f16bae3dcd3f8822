import { type NodeId, type PinTarget, type SessionFamily, type SessionPin, sessionPinsMax } from '@limpet/core';
import { nodesOf } from '../base/desired-state.ts';
import { badCommand } from '../base/events.ts';
import { type ClusterBasics, type ClusterWith, isEnding } from './context.ts';
import { reportOperation } from './view-change.ts';

// What places users besides their hash and the weights of nodes: pins by an operator, a pin link or the rebalancer.

export type PlacementContext = ClusterWith<'operations' | 'rebalancer' | 'pinTimer' | 'figures'>;

/** A pin waits a millisecond for each so many that there are: 100 ms at most. */
const pinsPerMs = 100;

/** Pins the sessions of each user to a target, all in one view; `home` removes the pin. Throws LIMPET_BAD_COMMAND. */
export function pinUsers(cluster: PlacementContext, users: readonly (readonly [SessionFamily, PinTarget])[]): void {
  changePins(cluster, users);
  cluster.operations.step({ kind: 'place' });
}

/** For a page load or a pin link. Those that come at about the same time share a view, which costs the more the more pins it has. */
export function pinUserSoon(cluster: PlacementContext, family: SessionFamily, to: PinTarget): void {
  changePins(cluster, [[family, to]]);
  cluster.pinTimer ??= setTimeout(() => {
    cluster.pinTimer = null;
    if (!isEnding(cluster)) cluster.operations.step({ kind: 'place' });
  }, cluster.state.pins.length / pinsPerMs).unref();
}

function changePins(cluster: PlacementContext, users: readonly (readonly [SessionFamily, PinTarget])[]): void {
  for (const [family, to] of users) {
    const others = cluster.state.pins.filter((one) => one.family !== family);
    if (to.kind === 'home') {
      cluster.operations.step({ kind: 'pins', pins: others });
      continue;
    }
    const place = resolveTarget(cluster, to);
    // Pins older than the maximum session lifetime are removed.
    const oldest = Date.now() - cluster.options.absoluteMs;
    const alive = others.filter(({ since }) => since > oldest);
    if (alive.length >= sessionPinsMax) {
      throw badCommand(`${sessionPinsMax} users already have a pin: remove some with --to home`);
    }
    cluster.operations.step({ kind: 'pins', pins: [...alive, { family, ...place, since: Date.now() }] });
  }
}

export type NamedTarget = Exclude<PinTarget, { readonly kind: 'home' }>;

/** Whether the target is a node, or a version that has nodes. */
export const hasTarget = ({ desired }: ClusterBasics, { kind, name }: NamedTarget): boolean =>
  desired.now.versions.some((one) =>
    kind === 'version' ? one.name === name && one.nodes.length > 0 : one.nodes.includes(name as NodeId),
  );

/** Throws if the target does not exist. */
export function resolveTarget({ desired }: ClusterBasics, to: NamedTarget): Pick<SessionPin, 'arm' | 'node'> {
  if (to.kind === 'version') return { arm: desired.versionNamed(to.name).versionSlot, node: null };
  const version = desired.now.versions.find(({ nodes }) => nodes.includes(to.name as NodeId));
  if (to.kind === 'node' && version !== undefined) return { arm: version.versionSlot, node: to.name as NodeId };
  throw badCommand(`there is no node "${to.name}"; there are ${nodesOf(desired.now).join(' ')}`);
}

/** Moves the busiest users away from an overloaded node, if --rebalance is on. Call once a second. */
export function rebalance(cluster: PlacementContext): void {
  const { state, desired, figures } = cluster;
  if (!cluster.options.rebalance || state.view === null) return;
  const nodes = cluster.state.slots.map(({ id, version }) => ({
    node: id,
    version: version.name,
    cpuSeconds: figures.process(id)?.cpuSeconds,
    isStaying: hasTarget(cluster, { kind: 'node', name: id }),
  }));
  // Half of the pins are reserved for the operator.
  const mayMove = state.settled && desired.now.rollout === null && cluster.state.pins.length < sessionPinsMax / 2;
  const plan = cluster.rebalancer.sample(nodes, state.view, mayMove, performance.now());
  if (plan === null) return;
  const { node, cpu, moves } = plan;
  pinUsers(
    cluster,
    moves.map(({ family, to }) => [family, { kind: 'node', name: to }]),
  );
  const targets = [...new Set(moves.map(({ to }) => to))].sort().join(' ');
  const message = `${node} uses ${Math.round(100 * cpu)} % of a core: its ${moves.length} busiest users go to ${targets}`;
  reportOperation(cluster, node, 'rebalance', message);
}

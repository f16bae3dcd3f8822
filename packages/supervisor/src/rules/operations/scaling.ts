import { explainFixedPort } from '@limpet/config';
import { LimpetError, type NodeId } from '@limpet/core';
import { type DesiredState, freeNodes, nodesOf } from '../../base/desired-state.ts';
import { badCommand } from '../../base/events.ts';
import { dismissWorker, leaveRing, publishPlacement, stepMembership } from './members.ts';
import type { NodeSlot } from './nodes.ts';
import { advanceRestarts, assertApp, onNodeDown, repeatDrain } from './restarts.ts';
import { endsAtMain } from './rollout.ts';
import { addNode, queueStart } from './starts.ts';
import { type OperationStep, report } from './state.ts';

// Which nodes run, and with which weight. A drain goes on in `stepMembership`, once the sessions are handed over, and ends in `onNodeDown`.

/** As many nodes as `--nodes` allows. */
export const clusterNodesMax = 256;
const nodeWeightMax = 100;

/** Throws LIMPET_UNKNOWN_NODE or LIMPET_LAST_NODE. */
export function drainNode(step: OperationStep, name: string): void {
  const { desired } = step;
  const slot = step.state.slotOf(name);
  if (!desired.wants(slot.id)) return;
  const hasOther = stayingNodesOf(desired.now).some((node) => node !== slot.id && desired.wants(node));
  if (!hasOther || !leaveRing(step, slot.id)) throw new LimpetError('LIMPET_LAST_NODE', { node: slot.id });
  desired.change({ drained: [...desired.now.drained, slot.id] });
  releaseNode(step, slot);
  report(step, slot.id, 'drain', `${slot.id} is being drained`);
  advanceRestarts(step);
}

/** A node that is being removed may still serve, but not for long. Neither may those of a version that a rollout leaves for the main one. */
const stayingNodesOf = (desired: DesiredState): readonly NodeId[] =>
  endsAtMain(desired) ? desired.versions[0].nodes : nodesOf(desired);

/** Keeps the drains in line with what else has happened since they were asked for. */
export function advanceDrains(step: OperationStep): void {
  const { state, desired } = step;
  // A rollback to a version whose nodes are all drained could never end.
  const [first, ...others] = stayingNodesOf(desired.now);
  if (first !== undefined && ![first, ...others].some((node) => desired.wants(node))) undrainNode(step, first);
  // `Membership` forgets a drain that it has refused because no other node served at that moment.
  for (const node of desired.now.drained) if (state.ring.includes(node)) leaveRing(step, node);
  for (const worker of state.workers) if (worker.isRestarting || worker.hasClosedServer) repeatDrain(step, worker);
}

export function undrainNode(step: OperationStep, name: string): void {
  const { desired } = step;
  const slot = step.state.slotOf(name);
  if (desired.wants(slot.id)) return;
  desired.change({ drained: desired.now.drained.filter((node) => node !== slot.id) });
  returnToRing(step, slot.id);
  report(step, slot.id, 'undrain', `${slot.id} is back in service`);
  queueStart(step, slot);
}

/** A worker without a server goes on leaving, and `onNodeDown` lets its successor in. */
function returnToRing(step: OperationStep, node: NodeId): void {
  if (step.state.findSlot(node)?.worker?.hasClosedServer) leaveRing(step, node);
  else stepMembership(step, { kind: 'undrain', node });
}

/** Call for a node that is no longer wanted. Without a ready worker it has nothing to hand over, so it need not wait for `Membership`. */
function releaseNode(step: OperationStep, slot: NodeSlot): void {
  const { worker } = slot;
  if (worker === null) {
    slot.nextStartAtMs = null;
    slot.isQueued = false;
    onNodeDown(step, slot);
    return;
  }
  // If the node is wanted again, its restart begins anew.
  worker.isRestarting = false;
  if (worker.readyAt === null) dismissWorker(step, worker, 0);
}

/** Whether the version that replaces the main one has its nodes already, so that the main version's number would not last. */
export const isMainReplaced = ({ versions: [main], rollout }: DesiredState): boolean =>
  rollout?.from === main.name && rollout.kind !== 'stop-first';

/** `count`: the number of nodes of the main version. Nodes that are drained or given up are the first to go. */
export function scaleNodes(step: OperationStep, count: number): void {
  assertApp(step, 'scale');
  if (isMainReplaced(step.desired.now))
    throw badCommand(`a deploy is replacing ${step.desired.main.name} and its nodes: scale when it has ended`);
  const [main, ...others] = step.desired.now.versions;
  const all = nodesOf(step.desired.now);
  const countMax = clusterNodesMax - (all.length - main.nodes.length);
  if (!Number.isInteger(count) || count < 1 || count > countMax) {
    throw badCommand(`scale needs a whole number from 1 to ${countMax}`);
  }
  if (count > 1) assertMayRunTwice(step, `a scale to ${count} nodes`);
  // A stopping node of another version keeps its name until it has ended. One of this version can be reused.
  const ending = step.state.slots.filter(({ version }) => version.name !== main.name).map(({ id }) => id);
  const fresh = freeNodes([...all, ...ending], Math.max(0, count - main.nodes.length));
  const isOut = (node: NodeId): boolean => !step.desired.wants(node) || step.state.findSlot(node)?.givenUp === true;
  const removed = main.nodes.toSorted((a, b) => Number(isOut(a)) - Number(isOut(b))).slice(count);
  const nodes = [...main.nodes.filter((node) => !removed.includes(node)), ...fresh];
  setNodes(step, { versions: [{ ...main, nodes }, ...others] });
  report(step, null, 'scale', `scaling from ${main.nodes.length} to ${count} ${count === 1 ? 'node' : 'nodes'}`);
}

/** Throws LIMPET_BAD_COMMAND if the app is a command with a fixed port. `cause`: what would start a second process. */
export function assertMayRunTwice({ options: { asIs, appPort } }: OperationStep, cause: string): void {
  if (asIs && appPort !== null) throw badCommand(explainFixedPort(appPort, cause));
}

/**
 * Sets the versions and their nodes: starts new nodes, and drains those that are no longer listed. Throws LIMPET_LAST_NODE if only drained
 * nodes would remain.
 */
export function setNodes(step: OperationStep, change: Pick<DesiredState, 'versions'> & Partial<DesiredState>): void {
  const { state, desired } = step;
  const nodes = nodesOf(change);
  const drained = desired.now.drained.filter((node) => nodes.includes(node));
  if (drained.length === nodes.length) throw new LimpetError('LIMPET_LAST_NODE', { node: drained[0] ?? '' });
  const added = nodes.filter((node) => !nodesOf(desired.now).includes(node));
  desired.change({ drained, ...change });
  stepMembership(step, { kind: 'want', nodes });
  // After a reattachment, an earlier node of that name may count as drained.
  for (const node of added) returnToRing(step, node);
  for (const node of nodes) if (desired.wants(node)) queueStart(step, addNode(step, node));
  for (const slot of state.slots.filter(({ id }) => !nodes.includes(id))) releaseNode(step, slot);
}

/** A node with weight 2 gets twice as many users as one with 1. */
export function weighNode(step: OperationStep, name: string, weight: number): void {
  const { desired } = step;
  if (!(weight > 0 && weight <= nodeWeightMax))
    throw badCommand(`a weight is a number above 0, ${nodeWeightMax} at most`);
  if (!nodesOf(desired.now).some((node) => node === name)) throw badCommand(`there is no node "${name}"`);
  const { [name]: _, ...weights } = desired.now.weights;
  desired.change({ weights: weight === 1 ? weights : { ...weights, [name]: weight } });
  publishPlacement(step);
}

import type { OperationEffect } from '@limpet/supervisor';
import { findOldJob } from './jobs.ts';
import type { OperationsWorld } from './world.ts';

// The checks `serving` and `single` while faults happen. They read the processes and the disk, and not what the rules remember.

/** Call before the effect is performed. */
export function checkEffect(world: OperationsWorld, effect: OperationEffect): void {
  const { disk, inRing } = world;
  if (effect.kind === 'launch') {
    const { id } = effect.worker.slot;
    const other = world.workers.find(({ node, process }) => node === id && process.isAlive);
    if (other !== undefined) world.fail('single', `${id} is started while ${other.process.name} runs`);
    const clash = findOldJob(world, effect.version);
    if (clash !== null) world.fail('jobs', clash);
  }
  if (
    effect.kind === 'publish' &&
    effect.view.ring.length === 0 &&
    effect.deaths.length === 0 &&
    disk.view?.ring.length
  )
    world.fail('serving', `the last worker is taken out of the ring`);
  if (effect.kind === 'dismiss' && inRing.some(({ node }) => node === effect.worker.slot.id))
    world.fail('serving', `${effect.worker.slot.id} is told to end while it gets requests`);
  if (effect.kind === 'end-term' && inRing.length > 1)
    world.fail('serving', `all requests wait for ${effect.worker.slot.id}, although other nodes serve`);
}

/** Call after each event. */
export function checkSingleNode(world: OperationsWorld): void {
  if (!world.settings.staysSingle || world.workers.length < 2) return;
  // The operator has accepted with `--over 0s` that the new process starts beside the old one.
  if (world.disk.desired.rollout?.kind === 'changeover') for (const one of world.workers) one.mayOverlap = true;
  const mayOverlap = world.workers.every((one) => one.mayOverlap);
  const active = world.workers.filter((one) => (mayOverlap ? one.serves : one.runsApp && one.process.isAlive));
  const names = active.map(({ process }) => process.name).join(' and ');
  if (active.length > 1) world.fail('single', `${names} ${mayOverlap ? 'serve' : 'run the app'} at once`);
}

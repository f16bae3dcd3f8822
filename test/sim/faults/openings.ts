import { defaultPlacementRules } from '@limpet/core';
import type { SimSettings } from '../cluster/settings.ts';
import type { Worker } from '../cluster/worker.ts';
import type { World } from '../cluster/world.ts';
import { canRestore, deleteLogFiles } from './cleaner.ts';

/** A combination of faults that chance produces too seldom. Random faults follow it. */
type Opening = (world: World, one: Worker, other: Worker) => void;

/** A primary and a balancer miss several views, and a new worker starts meanwhile. */
const straggle: Opening = (world, one, other) => {
  one.control.lag(900);
  world.balancers[0]?.control.lag(900);
  world.drain(one.node);
  other.process.kill();
};

/** A former primary is stopped just before it compacts sessions that their new primary takes over meanwhile. */
const compactLate: Opening = (world, one) => {
  const { scheduler, settings } = world;
  one.holdsCompaction = (compact) => {
    const { log, live } = one.log.sizes;
    if (one.views.current?.leaving.includes(one.node)) {
      one.holdsCompaction = null;
      scheduler.stop(one.process, 900);
      scheduler.first(one.thread, compact);
    } else if (log > 2 * live + settings.segmentBytes && !world.out.has(one.node)) {
      for (const other of world.living) if (other !== one) scheduler.block(other.thread, 600);
      world.drain(one.node);
    }
  };
};

/** The only member of the ring is stopped for longer than the supervisor waits for others. */
const stopLast: Opening = (world, one) => {
  world.scheduler.stop(one.process, 3_500);
  for (const { node, process } of world.living) {
    if (node === one.node) continue;
    world.keptDown.add(node);
    process.kill();
    world.scheduler.at(3_500, null, () => {
      world.keptDown.delete(node);
      world.undrain(node);
    });
  }
};

/** A worker notices in its next turn that its state is deleted, so no part of a restoration waits for the check of every second. */
const restoreWithStatesMs = 500;

/** One worker takes over all sessions and keeps most. A cleaner deletes the files when its log is larger than the free room. */
const deleteLargeLog: Opening = (world, one) => {
  const { scheduler, fileSystem, settings, living } = world;
  // The resting sessions belong to the first version.
  const heavy = living.find(({ node }) => world.versionSlotOf(node) === 0) ?? one;
  const endsAtMs = scheduler.nowMs + settings.ticks / 2;
  world.calmUntilMs = endsAtMs;
  world.rehome({ ...defaultPlacementRules, weights: { [heavy.node]: 20 } });
  for (const { process } of living) if (process !== heavy.process) process.kill();
  const deleteWhenLarge = (): void => {
    const isLarge = heavy.log.sizes.live > fileSystem.freeBytes;
    if (isLarge && canRestore(world) && world.supervisor?.settled?.whole) {
      world.count('cleanups of a log that is larger than the free room');
      deleteLogFiles(world, heavy, false);
      scheduler.at(restoreWithStatesMs, null, () => world.ledger.checkFiles());
    } else if (scheduler.nowMs < endsAtMs) scheduler.at(20, null, deleteWhenLarge);
    else world.fail('opening', 'the opening has found no moment at which to delete a large log');
  };
  deleteWhenLarge();
};

const openings = [straggle, compactLate, straggle, compactLate, stopLast];
/** Time for users to get their sessions, in milliseconds. */
export const openingAtMs = 200;

/** Every tenth seed has one, and so has every tenth with little room. */
export function openingOf({ seed, room }: SimSettings): Opening | undefined {
  if (room !== null && seed % 160 === 99) return deleteLargeLog;
  return seed % 10 === 7 ? openings[Math.floor(seed / 10) % openings.length] : undefined;
}

/** `deleteLargeLog` waits until the killed nodes have all their users back, so its seeds need more time for faults. */
export const withTimeForOpening = (settings: SimSettings): SimSettings =>
  openingOf(settings) === deleteLargeLog ? { ...settings, ticks: 3 * settings.ticks } : settings;

import type { Worker } from '../cluster/worker.ts';
import type { World } from '../cluster/world.ts';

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

const openings = [straggle, compactLate, straggle, compactLate, stopLast];
/** Time for users to get their sessions, in milliseconds. */
export const openingAtMs = 200;

/** Every tenth seed has one. */
export const openingOf = (seed: number): Opening | undefined =>
  seed % 10 === 7 ? openings[Math.floor(seed / 10) % openings.length] : undefined;

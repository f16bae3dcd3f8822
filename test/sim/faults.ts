import { nodeIdAt } from '@limpet/core';
import { Aim } from './aim.ts';
import { Dice } from './dice.ts';
import { drawHoming } from './homing.ts';
import type { Worker } from './worker.ts';
import type { World } from './world.ts';

interface FaultKind {
  /** For the report. */
  readonly what: string;
  readonly weight: number;
  readonly isPossible?: (world: World) => boolean;
  readonly inject: (world: World, worker: Worker, dice: Dice) => void;
}

/** Mostly short, sometimes longer than the supervisor waits. */
const drawMs = (dice: Dice, longMs: number): number =>
  dice.chance(0.2) ? dice.between(800, longMs) : dice.between(5, 400);
const firstNodes = (count: number) => Array.from({ length: count }, (_, at) => nodeIdAt(at + 1));
const connectionsOf = ({ balancers }: World) => balancers.flatMap(({ connections }) => [...connections]);
const hasSupervisor = ({ supervisor }: World): boolean => supervisor?.process.isAlive === true;

function scale(world: World, dice: Dice): void {
  world.scale(firstNodes(1 + dice.int(world.settings.nodes + 1)));
}

function killSupervisor(world: World, backAfterMs: number): void {
  if (!hasSupervisor(world)) return;
  world.supervisor?.process.kill();
  world.scheduler.at(backAfterMs, null, () => world.startSupervisor());
}

const kinds = {
  kill: { what: 'SIGKILL for one worker', weight: 7, inject: (_, { process }) => process.kill() },
  killInside: {
    what: 'SIGKILL within a write, or between two file operations',
    weight: 6,
    inject: (_, { files }, dice) =>
      files.killInChange(dice.pick([0, 0, 1, 2, dice.int(8)]), (length, firstRecord) =>
        firstRecord < length && dice.chance(0.6) ? firstRecord : dice.pick([0, length, dice.int(length)]),
      ),
  },
  killMany: {
    what: 'SIGKILL for several or all workers at once',
    weight: 3,
    inject: ({ living }, worker, dice) => {
      const share = dice.pick([0.5, 1]);
      for (const each of living) if (each === worker || dice.chance(share)) each.process.kill();
    },
  },
  killAll: {
    what: 'SIGKILL for every process, then a new start',
    weight: 1.5,
    inject: (world, _, dice) => {
      killSupervisor(world, dice.between(10, 200));
      for (const { process } of [...world.living, ...world.balancers]) process.kill();
    },
  },
  stop: {
    what: 'SIGSTOP for one worker, sometimes without SIGCONT',
    weight: 3,
    inject: (world, { process }, dice) => {
      // The supervisor kills neither one of two stopped workers nor, soon, one without a buddy.
      const isAlone = world.living.every((each) => !each.process.isStopped);
      const isForEver = isAlone && world.settings.copies > 1 && world.isMember(process.name) && dice.chance(0.08);
      world.scheduler.stop(process, isForEver ? null : drawMs(dice, 4_500));
    },
  },
  stopInside: {
    what: 'SIGSTOP between two reads of the logs',
    weight: 3,
    inject: (_, worker, dice) => worker.stopInNextTurn(1 + dice.int(dice.pick([4, 25])), dice.between(50, 2_500)),
  },
  stopAll: {
    what: 'SIGSTOP for all workers',
    weight: 0.6,
    inject: ({ living, scheduler }, _, dice) => {
      const ms = dice.chance(0.4) ? dice.between(3_000, 4_500) : drawMs(dice, 3_000);
      for (const { process } of living) scheduler.stop(process, ms + dice.between(0, 50));
    },
  },
  block: {
    what: 'the app blocks its event loop',
    weight: 4,
    inject: ({ scheduler }, { thread }, dice) => scheduler.block(thread, drawMs(dice, 5_500)),
  },
  strand: {
    what: 'the same, and the connections of its requests break',
    weight: 1,
    inject: (world, worker, dice) => {
      world.scheduler.block(worker.thread, dice.between(500, 3_000));
      for (const connection of connectionsOf(world))
        if (connection.leadsTo(worker) && dice.chance(0.7)) connection.cut();
    },
  },
  reset: {
    what: 'the connection of one request breaks',
    weight: 4,
    isPossible: (world) => connectionsOf(world).length > 0,
    inject: (world, _, dice) => dice.pick(connectionsOf(world)).cut(),
  },
  cut: { what: 'the control link of a worker breaks', weight: 2, inject: (_, { control }) => control.cut() },
  lateViews: {
    what: 'the control link of a worker or balancer is slow',
    weight: 4,
    inject: ({ balancers }, worker, dice) => {
      const ms = dice.between(20, 1_200);
      worker.control.lag(ms);
      if (dice.chance(0.6)) balancers[0]?.control.lag(ms);
    },
  },
  fullLog: {
    what: 'the file system of the logs is full (ENOSPC)',
    weight: 2,
    inject: ({ fileSystem, scheduler }, _, dice) => {
      fileSystem.room = dice.pick([0, dice.int(600), dice.int(4_000)]);
      scheduler.at(drawMs(dice, 2_500), null, () => {
        fileSystem.room = Number.POSITIVE_INFINITY;
      });
    },
  },
  openFiles: {
    what: 'a worker cannot open files (EMFILE)',
    weight: 2,
    inject: ({ scheduler }, { files }, dice) => {
      files.opensLeft = dice.pick([0, 0, dice.int(6)]);
      scheduler.at(drawMs(dice, 2_500), null, () => {
        files.opensLeft = Number.POSITIVE_INFINITY;
      });
    },
  },
  drain: { what: 'a node is drained', weight: 4, inject: (world, { node }) => world.drain(node) },
  undrain: {
    what: 'a drained node is wanted again',
    weight: 3,
    isPossible: ({ out }) => out.size > 0,
    inject: (world, _, dice) => world.undrain(dice.pick([...world.out])),
  },
  scale: { what: 'another number of nodes', weight: 2, inject: (world, _, dice) => scale(world, dice) },
  rehome: {
    what: 'other weights, versions or assigned users',
    weight: 5,
    inject: (world, _, dice) => world.rehome(drawHoming(world, dice)),
  },
  supervisor: {
    what: 'SIGKILL or SIGSTOP for the supervisor',
    weight: 3,
    isPossible: hasSupervisor,
    inject: (world, _, dice) => {
      if (dice.chance(0.7)) killSupervisor(world, dice.between(30, 1_200));
      else if (world.supervisor !== null) world.scheduler.stop(world.supervisor.process, dice.between(20, 1_500));
    },
  },
  balancer: {
    what: 'SIGKILL for a balancer',
    weight: 2,
    isPossible: ({ balancers }) => balancers.length > 1,
    inject: ({ balancers }, _, dice) => dice.pick(balancers).process.kill(),
  },
  fullDisk: {
    what: 'views cannot be written, and sometimes the supervisor dies meanwhile',
    weight: 1,
    inject: (world, _, dice) => {
      const { disk, scheduler } = world;
      const ms = dice.between(50, 1_500);
      disk.isFull = true;
      scheduler.at(ms, null, () => {
        disk.isFull = false;
      });
      if (dice.chance(0.5)) return;
      scale(world, dice);
      scheduler.at(dice.between(0, ms), null, () => {
        if (disk.isFull) killSupervisor(world, dice.between(30, 1_200));
      });
    },
  },
  slowDisk: {
    what: 'views take long to write',
    weight: 0.6,
    inject: ({ disk, scheduler }, _, dice) => {
      disk.delayMs = dice.between(20, 150);
      scheduler.at(dice.between(50, 800), null, () => {
        disk.delayMs = 0.2;
      });
    },
  },
} satisfies Record<string, FaultKind>;

export type Fault = keyof typeof kinds;
export const faults: Readonly<Record<Fault, FaultKind>> = kinds;

const weights = Object.fromEntries(Object.entries(faults).map(([name, { weight }]) => [name, weight])) as Record<
  Fault,
  number
>;
const movingWeights = { ...weights, drain: 14, undrain: 14, scale: 6, rehome: 14 };

/** Injects random faults until `heal`. */
export class Faults {
  readonly #world: World;
  readonly #dice: Dice;
  #isOver = false;

  constructor(world: World, dice: Dice) {
    this.#world = world;
    this.#dice = dice;
    world.aim = new Aim(world, new Dice(world.settings.seed, 6), this);
    this.#next();
  }

  /** `target` null: a random worker. */
  inject(fault: Fault, target: Worker | null): void {
    const world = this.#world;
    const { living } = world;
    if (this.#isOver || living.length === 0 || faults[fault].isPossible?.(world) === false) return;
    const worker = target?.process.isAlive ? target : this.#dice.pick(living);
    world.coverage.note(fault, world);
    world.log.line('faults', `${fault} (${worker.address})`);
    faults[fault].inject(world, worker, this.#dice);
  }

  /** No more faults; pauses run to their end. */
  heal(): void {
    this.#isOver = true;
    const world = this.#world;
    world.disk.isFull = false;
    world.fileSystem.room = Number.POSITIVE_INFINITY;
    for (const worker of world.living) worker.heal();
    for (const node of [...world.out]) world.undrain(node);
    world.scale(firstNodes(world.settings.nodes));
  }

  #next(): void {
    const { scheduler, settings, aim } = this.#world;
    scheduler.at(this.#dice.between(0, 2 * settings.faultEveryMs), null, () => {
      if (this.#isOver) return;
      this.inject(this.#dice.weighted(aim?.wantsMoves ? movingWeights : weights), null);
      this.#next();
    });
  }
}

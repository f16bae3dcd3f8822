import { nodeIdAt } from '@limpet/core';
import { drawPlacementRules } from '../cluster/placement-rules.ts';
import type { Worker } from '../cluster/worker.ts';
import type { World } from '../cluster/world.ts';
import { Rng } from '../machine/rng.ts';
import { canRestore, deleteLogFiles } from './cleaner.ts';
import { openingAtMs, openingOf } from './openings.ts';
import { TargetedFaults } from './targeted-faults.ts';

interface FaultDefinition {
  /** For the report. */
  readonly what: string;
  readonly weight: number;
  readonly isPossible?: (world: World) => boolean;
  readonly inject: (world: World, worker: Worker, rng: Rng) => void;
}

/** Mostly short, sometimes longer than the supervisor waits. */
const drawMs = (rng: Rng, longMs: number): number => (rng.chance(0.2) ? rng.between(800, longMs) : rng.between(5, 400));
const firstNodes = (count: number) => Array.from({ length: count }, (_, at) => nodeIdAt(at + 1));
const connectionsOf = ({ balancers }: World) => balancers.flatMap(({ connections }) => [...connections]);
const hasSupervisor = ({ supervisor }: World): boolean => supervisor?.process.isAlive === true;

function scale(world: World, rng: Rng): void {
  world.scale(firstNodes(1 + rng.int(world.settings.nodes + 1)));
}

function killSupervisor(world: World, backAfterMs: number): void {
  if (!hasSupervisor(world)) return;
  world.supervisor?.process.kill();
  world.scheduler.at(backAfterMs, null, () => world.startSupervisor());
}

const kinds = {
  crashLoop: {
    what: 'workers die again and again, soon after they have started',
    weight: 1.5,
    inject: (world, _, rng) => {
      const kill = () =>
        world.living.length > 0 && world.scheduler.nowMs >= world.calmUntilMs && rng.pick(world.living).process.kill();
      for (let [left, atMs] = [4 + rng.int(10), 0]; left > 0; left -= 1) {
        world.scheduler.at(atMs, null, kill);
        atMs += rng.between(20, 120);
      }
    },
  },
  vanish: {
    what: 'a cleaner deletes the log files that all workers have open, and often one of them is killed at once',
    weight: 5,
    isPossible: canRestore,
    inject: (world, worker, rng) => deleteLogFiles(world, worker, rng.chance(0.7)),
  },
  kill: { what: 'SIGKILL for one worker', weight: 7, inject: (_, { process }) => process.kill() },
  killInside: {
    what: 'SIGKILL within a write, or between two file operations',
    weight: 6,
    inject: (_, { files }, rng) =>
      files.killInChange(rng.pick([0, 0, 1, 2, rng.int(8)]), (length, firstRecord) =>
        firstRecord < length && rng.chance(0.6) ? firstRecord : rng.pick([0, length, rng.int(length)]),
      ),
  },
  killMany: {
    what: 'SIGKILL for several or all workers at once',
    weight: 3,
    inject: ({ living }, worker, rng) => {
      const share = rng.pick([0.5, 1]);
      for (const each of living) if (each === worker || rng.chance(share)) each.process.kill();
    },
  },
  killAll: {
    what: 'SIGKILL for every process, then a new start',
    weight: 1.5,
    inject: (world, _, rng) => {
      killSupervisor(world, rng.between(10, 200));
      for (const { process } of [...world.living, ...world.balancers]) process.kill();
    },
  },
  stop: {
    what: 'SIGSTOP for one worker, sometimes without SIGCONT',
    weight: 3,
    inject: (world, { process }, rng) => {
      // The supervisor kills neither one of two stopped workers nor, soon, one without a buddy.
      const isAlone = world.living.every((each) => !each.process.isStopped);
      const isForEver = isAlone && world.settings.copies > 1 && world.isMember(process.name) && rng.chance(0.08);
      world.scheduler.stop(process, isForEver ? null : drawMs(rng, 4_500));
    },
  },
  stopInside: {
    what: 'SIGSTOP between two reads of the logs',
    weight: 3,
    inject: (_, worker, rng) => worker.stopInNextTurn(1 + rng.int(rng.pick([4, 25])), rng.between(50, 2_500)),
  },
  stopAll: {
    what: 'SIGSTOP for all workers',
    weight: 0.6,
    inject: ({ living, scheduler }, _, rng) => {
      const ms = rng.chance(0.4) ? rng.between(3_000, 4_500) : drawMs(rng, 3_000);
      for (const { process } of living) scheduler.stop(process, ms + rng.between(0, 50));
    },
  },
  block: {
    what: 'the app blocks its event loop',
    weight: 4,
    inject: ({ scheduler }, { thread }, rng) => scheduler.block(thread, drawMs(rng, 5_500)),
  },
  strand: {
    what: 'the same, and the connections of its requests break',
    weight: 1,
    inject: (world, worker, rng) => {
      world.scheduler.block(worker.thread, rng.between(500, 3_000));
      for (const connection of connectionsOf(world))
        if (connection.leadsTo(worker) && rng.chance(0.7)) connection.cut();
    },
  },
  reset: {
    what: 'the connection of one request breaks',
    weight: 4,
    isPossible: (world) => connectionsOf(world).length > 0,
    inject: (world, _, rng) => rng.pick(connectionsOf(world)).cut(),
  },
  cut: { what: 'the control link of a worker breaks', weight: 2, inject: (_, { control }) => control.cut() },
  lateViews: {
    what: 'the control link of a worker or balancer is slow',
    weight: 4,
    inject: ({ balancers }, worker, rng) => {
      const ms = rng.between(20, 1_200);
      worker.control.lag(ms);
      if (rng.chance(0.6)) balancers[0]?.control.lag(ms);
    },
  },
  fullLog: {
    what: 'the file system of the logs is full (ENOSPC)',
    weight: 2,
    inject: ({ fileSystem, scheduler }, _, rng) => {
      fileSystem.room = rng.pick([0, rng.int(600), rng.int(4_000)]);
      scheduler.at(drawMs(rng, 2_500), null, () => {
        fileSystem.room = Number.POSITIVE_INFINITY;
      });
    },
  },
  openFiles: {
    what: 'a worker cannot open files (EMFILE)',
    weight: 2,
    inject: ({ scheduler }, { files }, rng) => {
      files.opensLeft = rng.pick([0, 0, rng.int(6)]);
      scheduler.at(drawMs(rng, 2_500), null, () => {
        files.opensLeft = Number.POSITIVE_INFINITY;
      });
    },
  },
  drain: { what: 'a node is drained', weight: 4, inject: (world, { node }) => world.drain(node) },
  undrain: {
    what: 'a drained node is wanted again',
    weight: 3,
    isPossible: ({ out }) => out.size > 0,
    inject: (world, _, rng) => world.undrain(rng.pick([...world.out])),
  },
  scale: { what: 'another number of nodes', weight: 2, inject: (world, _, rng) => scale(world, rng) },
  rehome: {
    what: 'other weights, versions or assigned users',
    weight: 5,
    inject: (world, _, rng) => world.rehome(drawPlacementRules(world, rng)),
  },
  supervisor: {
    what: 'SIGKILL or SIGSTOP for the supervisor',
    weight: 3,
    isPossible: hasSupervisor,
    inject: (world, _, rng) => {
      if (rng.chance(0.7)) killSupervisor(world, rng.between(30, 1_200));
      else if (world.supervisor !== null) world.scheduler.stop(world.supervisor.process, rng.between(20, 1_500));
    },
  },
  balancer: {
    what: 'SIGKILL for a balancer',
    weight: 2,
    isPossible: ({ balancers }) => balancers.length > 1,
    inject: ({ balancers }, _, rng) => rng.pick(balancers).process.kill(),
  },
  fullDisk: {
    what: 'views cannot be written, and sometimes the supervisor dies meanwhile',
    weight: 1,
    inject: (world, _, rng) => {
      const { disk, scheduler } = world;
      const ms = rng.between(50, 1_500);
      disk.isFull = true;
      scheduler.at(ms, null, () => {
        disk.isFull = false;
      });
      if (rng.chance(0.5)) return;
      scale(world, rng);
      scheduler.at(rng.between(0, ms), null, () => {
        if (disk.isFull) killSupervisor(world, rng.between(30, 1_200));
      });
    },
  },
  slowDisk: {
    what: 'views take long to write',
    weight: 0.6,
    inject: ({ disk, scheduler }, _, rng) => {
      disk.delayMs = rng.between(20, 150);
      scheduler.at(rng.between(50, 800), null, () => {
        disk.delayMs = 0.2;
      });
    },
  },
} satisfies Record<string, FaultDefinition>;

export type Fault = keyof typeof kinds;
export const faults: Readonly<Record<Fault, FaultDefinition>> = kinds;

const weights = Object.fromEntries(Object.entries(faults).map(([name, { weight }]) => [name, weight])) as Record<
  Fault,
  number
>;
const movingWeights = { ...weights, drain: 14, undrain: 14, scale: 6, rehome: 14 };

/** Injects random faults until `heal`. */
export class FaultInjector {
  readonly #world: World;
  readonly #rng: Rng;
  #isOver = false;

  constructor(world: World, rng: Rng) {
    this.#world = world;
    this.#rng = rng;
    const opening = openingOf(world.settings);
    if (opening === undefined) this.#begin();
    else
      world.scheduler.at(openingAtMs, null, () => {
        const [one, other] = [...world.living].sort((a, b) => b.log.own.sessions - a.log.own.sessions);
        if (!this.#isOver && one !== undefined && other !== undefined) opening(world, one, other);
        world.scheduler.at(openingAtMs, null, () => this.#begin());
      });
  }

  #begin(): void {
    this.#world.aim = new TargetedFaults(this.#world, new Rng(this.#world.settings.seed, 6), this);
    this.#next();
  }

  /** `target` null: a random worker. */
  inject(fault: Fault, target: Worker | null): void {
    const world = this.#world;
    const { living } = world;
    if (
      this.#isOver ||
      living.length === 0 ||
      world.scheduler.nowMs < world.calmUntilMs ||
      faults[fault].isPossible?.(world) === false
    )
      return;
    const worker = target?.process.isAlive ? target : this.#rng.pick(living);
    world.coverage.note(fault, world);
    world.log.line('faults', `${fault} (${worker.address})`);
    faults[fault].inject(world, worker, this.#rng);
  }

  /** No more faults; pauses run to their end. */
  heal(): void {
    this.#isOver = true;
    const world = this.#world;
    world.calmUntilMs = Number.POSITIVE_INFINITY;
    world.disk.isFull = false;
    world.fileSystem.room = Number.POSITIVE_INFINITY;
    for (const worker of world.living) worker.heal();
    for (const node of [...world.out]) world.undrain(node);
    world.scale(firstNodes(world.settings.nodes));
  }

  #next(): void {
    const { scheduler, settings, aim } = this.#world;
    scheduler.at(this.#rng.between(0, 2 * settings.faultEveryMs), null, () => {
      if (this.#isOver) return;
      this.inject(this.#rng.weighted(aim?.wantsMoves ? movingWeights : weights), null);
      this.#next();
    });
  }
}

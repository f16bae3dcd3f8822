import { hasMember, type NodeId, type View } from '@limpet/core';
import { type AppVersion, type DesiredState, initialDesiredState } from '@limpet/supervisor';
import type { Invariant } from '../checkers/invariants.ts';
import { Rng } from '../machine/rng.ts';
import { Scheduler } from '../machine/scheduler.ts';
import { Trace } from '../machine/trace.ts';
import { JobWorld } from './jobs.ts';
import type { ModelWorker } from './worker.ts';

/** What the code of a release does, by how often it is drawn. */
export const builds = {
  works: 12,
  /** It needs most of the ready timeout. */
  slow: 2,
  /** It is ready after the ready timeout, or never. */
  overdue: 1,
  throws: 2,
  /** Its process cannot be started. */
  missing: 1,
  /** Soon after it is ready. */
  crashes: 1,
  /** It responds with 500. */
  fails: 1,
};
export type Build = keyof typeof builds;

/** What differs from seed to seed. */
function drawSettings(rng: Rng) {
  const staysSingle = rng.chance(0.4);
  return {
    /** The cluster has one node, and no command asks for a second process that serves. */
    staysSingle,
    nodes: staysSingle ? 1 : rng.pick([1, 2, 2, 3, 4]),
    /** Each release overwrites the last one, so that a deploy of a single node begins with a trial. */
    isInPlace: rng.chance(0.25),
    /** Requests come all the time. */
    isBusy: rng.chance(0.3),
    /** The mean time between two commands. The short ones make them overlap. */
    commandMs: rng.pick([400, 2_000, 8_000]),
    /** The mean time between two faults; null: there are none. */
    faultMs: rng.pick([null, 15_000, 3_000]),
    concurrentStartsMax: rng.pick([1, 2]),
    options: {
      readyTimeoutMs: 6_000,
      ownEndMs: 2_000,
      drainMs: 3_000,
      deadlineMs: 10_000,
      startTogether: rng.chance(0.15),
      hasReadyTimeout: true,
      watch: false,
      waitReady: false,
      readyPath: null,
      appPort: null,
    },
  };
}

/** A machine on which an operator runs commands. It outlasts its supervisors. */
export class OperationsWorld {
  readonly scheduler = new Scheduler((error) => this.fail('crash', String(Object(error).stack ?? error)));
  readonly log: Trace;
  readonly rng: Rng;
  readonly settings: ReturnType<typeof drawSettings>;
  /** Limpet keeps sessions of the app, so that a deploy moves them in steps. */
  readonly hasSessions: boolean;
  readonly jobs: JobWorld;
  readonly counts: Record<string, number> = {};
  failure: string | null = null;

  /** What a supervisor finds in the run directory. */
  readonly disk: { desired: DesiredState; term: number; view: View | null; incarnations: Map<NodeId, number> };
  /** The processes whose death is not proven yet. */
  workers: ModelWorker[] = [];
  /** The versions of which a worker has been in the ring. */
  readonly hasServed = new Set<string>();
  /** The nodes whose last worker was not ready in time, and may have left half a migration. */
  readonly wasOverdue = new Set<string>();
  /** The code of each release, by its number. */
  readonly releases: Build[] = ['works'];
  /** Until then every start throws, as while the app's database is down. */
  outageUntilMs = 0;
  diskFullUntilMs = 0;
  /** No fault happens any more, and all code works. */
  isHealed = false;
  /** The last moment at which something has happened that may make a command fail. */
  troubleAtMs = -1;

  constructor(seed: number, keepsLog: boolean) {
    this.rng = new Rng(seed, 1_000);
    this.settings = drawSettings(this.rng);
    this.hasSessions = new Rng(seed, 1_001).chance(0.7);
    this.jobs = new JobWorld(seed);
    this.log = new Trace(() => this.nowMs, keepsLog);
    const initial = initialDesiredState(this.settings.nodes, null);
    const main = { ...initial.versions[0], ...(!this.settings.isInPlace && { folder: '0' }) };
    this.disk = { desired: { ...initial, versions: [main] }, term: 0, view: null, incarnations: new Map() };
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** Draws new code, and returns its folder unless it overwrites the old code. */
  release(): string | undefined {
    this.releases.push(this.isHealed ? 'works' : this.rng.weighted(builds));
    this.log.line('operator', `builds release ${this.releases.length - 1}, which ${this.releases.at(-1)}`);
    return this.settings.isInPlace ? undefined : String(this.releases.length - 1);
  }

  /** The code that a process of the version would load now. */
  buildOf({ folder }: AppVersion): Build {
    if (this.isHealed) return 'works';
    return this.nowMs < this.outageUntilMs ? 'throws' : (this.releases.at(Number(folder ?? -1)) ?? 'works');
  }

  /** The workers to which the balancers send requests. */
  get inRing(): readonly ModelWorker[] {
    const { view } = this.disk;
    return this.workers.filter(
      ({ node, incarnation }) => view?.ring.includes(node) && hasMember(view, node, incarnation),
    );
  }

  trouble(who: string, what: string): void {
    this.troubleAtMs = this.nowMs;
    this.log.line(who, what);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  fail(invariant: Invariant, what: string): void {
    if (this.failure !== null) return;
    this.failure = `${invariant}: ${what}`;
    this.log.line('disk', JSON.stringify(this.disk));
    this.log.line('checker', this.failure);
  }
}

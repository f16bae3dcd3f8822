import { defaultPlacementRules, hasMember, isSamePlacementRules } from '@limpet/core';
import type { Invariant } from './checkers/invariants.ts';
import { Tab } from './cluster/client.ts';
import { fillLog } from './cluster/resting-sessions.ts';
import { drawSettings, never, restMs } from './cluster/settings.ts';
import { World } from './cluster/world.ts';
import { FaultInjector } from './faults/faults.ts';
import { withTimeForOpening } from './faults/openings.ts';
import { enterWorld } from './machine/host.ts';
import { Rng } from './machine/rng.ts';
import { playOperations } from './operations/seed.ts';
import type { SimPart } from './options.ts';

export interface SeedResult {
  readonly seed: number;
  readonly failure: string | null;
  readonly counts: Readonly<Record<string, number>>;
  readonly coverage: ReadonlyMap<string, number>;
  readonly views: readonly string[];
  readonly last: readonly string[];
  /** The whole log, when it was asked for. */
  readonly log: readonly string[];
}

/** Longer than any worker remembers a short-lived session. */
const forgottenMs = 130_000;

/** One seed, from start to rest: first in the world of sessions, and then in that of operations. `only`: in just that one. */
export async function playSeed(
  seed: number,
  ticks: number,
  keepsLog = false,
  only: SimPart | null = null,
): Promise<SeedResult> {
  const first = only === 'operations' ? null : await playSessions(seed, ticks, keepsLog);
  if (first !== null && (first.failure !== null || only === 'sessions')) return first;
  const { failure, counts, log } = await playOperations(seed, ticks, keepsLog);
  return {
    seed,
    failure,
    counts: { ...first?.counts, ...counts },
    coverage: first?.coverage ?? new Map(),
    views: log.views,
    last: failure === null ? [] : log.last,
    log: keepsLog ? [...(first?.log ?? []), ...log.all] : [],
  };
}

async function playSessions(seed: number, ticks: number, keepsLog: boolean): Promise<SeedResult> {
  const settings = withTimeForOpening(drawSettings(seed, ticks, new Rng(seed, 0)));
  const world = new World(settings, keepsLog);
  world.log.line('seed', JSON.stringify(settings));
  try {
    await play(world);
  } catch (error) {
    world.crashed(error);
  }
  enterWorld(null);
  const { failure, counts, coverage, log } = world;
  counts['events'] = world.scheduler.count;
  counts['virtual ms'] = Math.round(world.scheduler.nowMs);
  const { views } = log;
  const last = failure === null ? [] : log.last;
  return { seed, failure, counts, coverage: coverage.table, views, last, log: keepsLog ? log.all : [] };
}

async function play(world: World): Promise<void> {
  const { scheduler, settings } = world;
  const failed = () => world.failure !== null;
  world.start();
  if (!(await scheduler.run(10_000, () => failed() || isWhole(world))))
    world.fail('progress', 'the cluster does not start');
  if (failed()) return;
  const startMs = scheduler.nowMs;
  const tabs: Tab[] = [];
  for (let user = 1; user <= settings.users; user += 1) {
    for (let tab = 0; tab < settings.tabs; tab += 1) {
      tabs.push(new Tab(world, user, `u${user}${'abc'[tab]}`, new Rng(settings.seed, 100 + 10 * user + tab)));
    }
  }
  for (const tab of tabs) tab.think();
  const faults = new FaultInjector(world, new Rng(settings.seed, 5));
  const checkBudget = (): void => {
    const [{ bytes }, { room }] = [world.fileSystem, settings];
    if (room !== null && bytes > room.budgetBytes)
      world.fail('room', `the files take ${bytes} of ${room.budgetBytes} bytes`);
  };
  for (let atMs = 0; atMs < settings.ticks && settings.room !== null; atMs += 20) scheduler.at(atMs, null, checkBudget);
  await scheduler.run(startMs + settings.ticks, failed);
  if (failed()) return;
  faults.heal();
  world.log.line('faults', 'over');
  for (const tab of tabs) tab.isOver = true;
  const findUnrest = (): readonly [Invariant, string] | null => {
    const busy = tabs.find((tab) => tab.busySinceMs !== null);
    if (busy !== undefined) return ['progress', `${busy.name} gets no response`];
    if (!isWhole(world)) return ['progress', 'the view does not settle with all nodes'];
    const waste = findWaste(world);
    if (waste !== null) return ['bounded', waste];
    const { bytes } = world.fileSystem;
    return bytes > (settings.room?.budgetBytes ?? bytes) * 0.88 && settings.room !== null
      ? ['room', `the files keep ${bytes} bytes`]
      : null;
  };
  const untilMs = scheduler.nowMs + restMs;
  for (let unrest = findUnrest(); unrest !== null && !failed(); unrest = findUnrest()) {
    if (scheduler.nowMs > untilMs) world.fail(...unrest);
    await scheduler.run(scheduler.nowMs + 100, failed);
  }
  const liveBytes = failed() ? 0 : world.ledger.checkFiles();
  const { room } = settings;
  const fits = room === null || room.areEvictable || liveBytes < 0.74 * room.budgetBytes;
  if (room !== null) world.count(fits ? 'seeds with little room' : 'seeds whose sessions did not fit');
  if (!failed() && fits) await visitAll(world, tabs);
  if (!failed()) await checkCounts(world);
  if (!failed() && room !== null) await fillLog(world, room);
  if (!failed() && room !== null && settings.seed % 32 === 3) await dropTombstones(world);
  if (!failed() && settings.idleMs < never) await expireAll(world, tabs);
}

/** The counts are kept as sessions come and go, so nothing would correct one that is wrong. */
async function checkCounts(world: World): Promise<void> {
  const { scheduler, settings } = world;
  const sum = (role: 'primary' | 'buddy'): number =>
    world.living.reduce((all, { address, engine }) => all + (world.isMember(address) ? engine.count()[role] : 0), 0);
  const buddies = Math.min(settings.copies, world.wanted.length) - 1;
  const expire = settings.idleMs < never;
  const isRight = () => sum('buddy') === buddies * sum('primary') && (!expire || sum('primary') === 0);
  const untilMs = scheduler.nowMs + (expire ? settings.idleMs : 0) + 3_000;
  while (!isRight() && scheduler.nowMs < untilMs) await scheduler.run(scheduler.nowMs + 100, () => false);
  if (!isRight()) world.fail('counts', `primaries count ${sum('primary')} sessions, and buddies ${sum('buddy')}`);
}

/** Minutes later a crowded log has dropped tombstones, and none of their sessions comes back. */
async function dropTombstones(world: World): Promise<void> {
  const { scheduler, supervisor, living } = world;
  for (const each of [supervisor, ...living]) if (each !== null) scheduler.stop(each.process, forgottenMs);
  await scheduler.run(scheduler.nowMs + forgottenMs + 1_000, () => false);
  world.ledger.checkFiles(true);
}

/** Minutes later the workers have forgotten all sessions, and the records that are left bring none back after a crash. */
async function expireAll(world: World, tabs: readonly Tab[]): Promise<void> {
  const { scheduler, supervisor, living } = world;
  await scheduler.run(scheduler.nowMs + 100, () => false);
  // Stopped processes cost no events.
  for (const each of [supervisor, ...living]) if (each !== null) scheduler.stop(each.process, forgottenMs);
  // A worker of a node that was scaled away may still be stopped by a fault. It exits when it continues, and then has no index.
  const hasExited = ({ node, process }: (typeof living)[number]) => !process.isAlive && !world.wanted.includes(node);
  const isEmpty = await scheduler.run(scheduler.nowMs + forgottenMs + 2_000, () =>
    living.every((worker) => hasExited(worker) || (worker.log.size === 0 && !worker.thread.isHeldUp)),
  );
  if (!isEmpty) world.fail('bounded', 'expired sessions stay in the index');
  for (const { process } of living) process.kill();
  await scheduler.run(scheduler.nowMs + restMs, () => isWhole(world));
  await visitAll(world, tabs);
}

/** A cluster at rest answers everyone. */
async function visitAll(world: World, tabs: readonly Tab[]): Promise<void> {
  const { scheduler, settings } = world;
  for (const [kind, method] of [['append', 'POST'] as const, ['read', 'GET'] as const]) {
    const askOf = ({ name }: Tab) => ({ kind, tag: `${name}:${kind}`, method, declared: false, workMs: 0 });
    const visitors = tabs.filter((tab) => !tab.mayBeRefused(askOf(tab)));
    for (const tab of visitors) tab.ask(askOf(tab));
    const isOver = () => visitors.every((tab) => tab.busySinceMs === null);
    await scheduler.run(scheduler.nowMs + 2 * settings.deadlineMs, isOver);
    for (const { name, busySinceMs, outcome } of visitors) {
      if (busySinceMs === null && outcome?.kind === 'answered') continue;
      world.fail(
        busySinceMs === null && settings.room !== null ? 'room' : 'progress',
        `at rest ${name}'s ${kind} ${busySinceMs === null ? 'is refused' : 'is not answered'}`,
      );
    }
  }
}

/** Every wanted node is in the ring and runs, and all processes know that. */
export function isWhole({ supervisor, wanted, homing, living, balancers, settings }: World): boolean {
  const view = supervisor?.view ?? null;
  if (view === null || !supervisor?.process.isAlive || supervisor.settled?.whole !== true) return false;
  return (
    view.leaving.length === 0 &&
    view.ring.join() === wanted.join() &&
    (homing === null || isSamePlacementRules(homing, view.homing ?? defaultPlacementRules)) &&
    living.filter(
      ({ views, thread, service, node, incarnation }) =>
        views.current === view &&
        hasMember(view, node, incarnation) &&
        !thread.isHeldUp &&
        service.holding.handlers === 0,
    ).length === wanted.length &&
    balancers.filter(({ cluster }) => cluster.view?.number === view.number).length === settings.balancers
  );
}

/** Memory that the logs should have given back; null when there is none. */
function findWaste({ fileSystem, workers, settings, wanted }: World): string | null {
  for (const [name, files] of fileSystem.folders) {
    const worker = workers.get(name);
    // A worker was killed before its first state, and its node has not returned: the empty folder stays until the next start.
    if (worker !== undefined && !wanted.includes(worker.node) && [...files.keys()].every((file) => file === 'state'))
      continue;
    if (!worker?.process.isAlive) return `the log ${name} is not deleted`;
    if (worker.files.hasDeletedOpen) return `${name} keeps a deleted file open`;
    const { log, live } = worker.log.sizes;
    if (log > 3 * (live + settings.segmentBytes)) return `${name} has ${log} bytes for ${live} live ones`;
  }
  return null;
}

import { checkSingleNode } from './checks.ts';
import { findJobsUnrest } from './jobs.ts';
import { isWhole, Operator } from './operator.ts';
import { OperationsSupervisor } from './supervisor.ts';
import { OperationsWorld } from './world.ts';

/** Operations take seconds where requests take milliseconds, so they get this many times the seed's time for faults. */
const timeFactor = 20;
/** The time in which all that is under way must end once the faults have. */
const restMs = 120_000;

const faults = { kill: 4, 'limpet kill': 2, crash: 2, 'close server': 1, supervisor: 4, outage: 1, 'full disk': 1 };

/** Commands and faults for a while, and then a time without either, in which the cluster must come to rest. */
export async function playOperations(seed: number, ticks: number, keepsLog: boolean): Promise<OperationsWorld> {
  const world = new OperationsWorld(seed, keepsLog);
  const { scheduler, settings, rng } = world;
  world.log.line('seed', JSON.stringify(settings));
  const operator = new Operator(world);
  let supervisor = startSupervisor();

  function startSupervisor(): OperationsSupervisor {
    const next = new OperationsSupervisor(world);
    const restart = (): void =>
      void scheduler.at(rng.between(100, 4_000), null, () => {
        supervisor = startSupervisor();
      });
    if (next.process.isAlive) next.process.whenDead(restart);
    else restart();
    return next;
  }

  const runUntil = (ms: number, isOver: () => boolean): Promise<boolean> =>
    scheduler.run(world.nowMs + ms, () => {
      checkSingleNode(world);
      return world.failure !== null || isOver();
    });
  const repeat = (meanMs: number, act: () => void, dice = rng): void =>
    void scheduler.at(dice.between(0, 2 * meanMs), null, () => {
      if (world.isHealed) return;
      repeat(meanMs, act, dice);
      act();
    });

  await runUntil(restMs, () => isWhole(world, supervisor));
  repeat(settings.commandMs, () => supervisor.process.isAlive && operator.draw(supervisor));
  if (settings.faultMs !== null) repeat(settings.faultMs, () => injectFault(world, supervisor));
  if (world.jobs.isUsed) repeat(2_000, () => supervisor.jobs.disturb(), world.jobs.rng);
  await runUntil(ticks * timeFactor, () => false);

  if (world.failure !== null) return world;
  world.isHealed = true;
  world.diskFullUntilMs = 0;
  supervisor.effectsLeft = Number.POSITIVE_INFINITY;
  world.log.line('faults', 'over');
  const isAtRest = (): boolean => operator.running.size === 0 && isWhole(world, supervisor);
  if (await runUntil(restMs, isAtRest)) {
    const findUnrest = (): string | null => findJobsUnrest(world, supervisor);
    if (!(await runUntil(restMs, () => findUnrest() === null))) world.fail('jobs', findUnrest() ?? '');
    return world;
  }
  for (const { line } of operator.running) world.fail('verdict', `"${line}" does not end`);
  checkNodesLeftDown(world, supervisor);
  if (world.failure !== null) return world;
  // What Limpet tells the operator to do for a node that it has given up, or a version whose nodes are drained.
  for (let left = world.disk.desired.drained.length; left > 0; left -= 1) operator.run(supervisor, 'undrain');
  operator.run(supervisor, 'restart all');
  if (!(await runUntil(restMs, isAtRest)))
    world.fail('serving', 'a restart with code that works does not mend the cluster');
  return world;
}

function injectFault(world: OperationsWorld, supervisor: OperationsSupervisor): void {
  const { rng, workers, nowMs } = world;
  const fault = rng.weighted(faults);
  const worker = workers.length === 0 ? null : rng.pick(workers);
  world.trouble('fault', `${fault}, perhaps at ${worker?.process.name}`);
  if (fault === 'kill') worker?.process.kill();
  else if (fault === 'crash') worker?.crash();
  else if (fault === 'outage') world.outageUntilMs = nowMs + rng.between(500, 15_000);
  else if (fault === 'full disk') world.diskFullUntilMs = nowMs + rng.between(500, 5_000);
  else if (fault === 'supervisor' && rng.chance(0.5)) supervisor.effectsLeft = 1 + rng.int(12);
  else if (fault === 'supervisor') supervisor.kill();
  else if (worker?.readyAtMs == null) return;
  else if (fault === 'limpet kill') worker.process.die('killed', 'limpet kill', null);
  else worker.closeServer();
}

/** A cluster that is not whole must be waiting for the operator, and only a migration may keep all its nodes down. */
function checkNodesLeftDown(world: OperationsWorld, { status }: OperationsSupervisor): void {
  const down = status.nodes.filter(
    ({ id, mode }) => mode === 'ready' && !world.workers.some(({ node }) => node === id),
  );
  const forgotten = down.find(({ givenUp }) => !givenUp);
  if (forgotten !== undefined) world.fail('serving', `${forgotten.id} is neither started again nor given up`);
  else if (down.length === 0) world.fail('serving', 'an operation does not end, although all nodes run');
  else if (status.ring.length === 0 && !down.some(({ id }) => world.wasOverdue.has(id)))
    world.fail('serving', 'no version serves, and none is started again');
  world.count('seeds of operations that have needed the operator');
}

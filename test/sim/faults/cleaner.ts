import type { Worker } from '../cluster/worker.ts';
import type { World } from '../cluster/world.ts';
import type { File } from '../machine/file-system.ts';

/** At least two members run undisturbed, so that one of them can restore deleted files after the other is killed. */
export const canRestore = ({ living, newestView, fileSystem }: World): boolean =>
  living.length > 1 &&
  fileSystem.room === Number.POSITIVE_INFINITY &&
  newestView?.leaving.length === 0 &&
  newestView.ring.length === living.length &&
  living.every(
    ({ thread, engine, log }) => !thread.isHeldUp && engine.view === newestView && !log.maintenance.isRestoreDue,
  );

/** Within this time the files give every session again: from their deletion, or from the view that announces their writer's death. */
const restoreMs = 1_200;

/** Holds back other faults until deleted files must be restored, and then checks the files. */
function awaitRestoration(world: World, worker: Worker): void {
  const { scheduler, ledger } = world;
  world.calmUntilMs = Math.max(world.calmUntilMs, scheduler.nowMs + restoreMs);
  if (!worker.process.isAlive && world.isMember(worker.address))
    scheduler.at(50, null, () => awaitRestoration(world, worker));
  else scheduler.at(restoreMs, null, () => ledger.checkFiles());
}

/** A cleaner deletes the log files that all workers have open. */
export function deleteLogFiles(world: World, worker: Worker, killsWorker: boolean): void {
  const { living, fileSystem, scheduler } = world;
  for (const each of living) each.heal();
  const isHeld = ({ holders }: File) => living.every(({ process }) => holders.includes(process));
  // In some seeds the states stay, and for a while no survivor can restore anything.
  const isSlow = world.settings.seed % 8 === 5;
  for (const { files } of isSlow ? living : []) {
    files.opensLeft = 0;
    scheduler.at(300, null, () => files.heal());
  }
  if (fileSystem.deleteFiles((file, name) => isHeld(file) && !(isSlow && name === 'state')) > 0)
    world.count('cleanups of the log files');
  if (killsWorker) worker.process.kill();
  awaitRestoration(world, worker);
}

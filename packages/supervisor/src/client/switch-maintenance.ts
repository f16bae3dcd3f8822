import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { failureTime, LimpetError, messageOf } from '@limpet/core';
import { badCommand } from '../base/events.ts';
import { findOrphans } from '../run-directory/find-orphans.ts';
import {
  beginMaintenance,
  endMaintenance,
  type Maintenance,
  readMaintenance,
} from '../run-directory/maintenance-file.ts';
import { assertOwner, findRunDirectory, openRunDirectory } from '../run-directory/run-directory.ts';
import { askCluster } from './ask-cluster.ts';

/** Time for systemd, or `limpet upgrade`, to start the next supervisor. */
const successorMs = failureTime(10_000);
const pollMs = 200;

export interface MaintenanceSwitch {
  /** Null if the mode is off. */
  readonly maintenance: Maintenance | null;
  /** Where visitors find the site. Null if no cluster runs, so that the record applies from the next start. */
  readonly url: string | null;
}

/**
 * Records the mode, and resolves when every balancer obeys it. The record comes first, because a supervisor reads it after it has made
 * itself known: so a start at the same moment misses neither. Rejects with LIMPET_MAINTENANCE_PENDING if balancers may still ignore it.
 */
export async function switchMaintenance(runDir: string, isOn: boolean): Promise<MaintenanceSwitch> {
  const run = findRunDirectory(runDir);
  assertOwner(run);
  if (!existsSync(run.path)) openRunDirectory(run.path);
  try {
    if (isOn) beginMaintenance(run);
    else endMaintenance(run);
  } catch (error) {
    throw badCommand(`${run.maintenance} cannot be changed (${messageOf(error)})`);
  }
  for (const untilMs = performance.now() + successorMs; ; await sleep(pollMs)) {
    try {
      return await askCluster(runDir, 'maintenance', null);
    } catch (error) {
      if (!(error instanceof LimpetError)) throw error;
      const isAbsent = error.code === 'LIMPET_NO_CLUSTER' || error.code === 'LIMPET_UNSUPERVISED';
      // The link to a supervisor that is just dying closes too, while its balancers serve on.
      if (isAbsent && !findOrphans(run).living.some(({ role }) => role === 'balancer'))
        return { maintenance: readMaintenance(run), url: null };
      if (isAbsent && performance.now() < untilMs) continue;
      const why = String(error.detail.why ?? error.message).replace(
        'it does not know "maintenance"',
        'the cluster runs an older Limpet, which `limpet upgrade` replaces',
      );
      throw new LimpetError('LIMPET_MAINTENANCE_PENDING', { mode: isOn ? 'on' : 'off', why }, error);
    }
  }
}

import type { ToSupervisor } from '@limpet/core';

/** What a worker last reported about itself. */
export type WorkerStats = Omit<Extract<ToSupervisor, { kind: 'stats' }>, 'kind'>;

/** Of a worker that has not reported yet. */
export const noStats: WorkerStats = {
  view: null,
  primary: 0,
  buddy: 0,
  unadopted: 0,
  inFlight: 0,
  bytes: 0,
  unheld: 0,
};

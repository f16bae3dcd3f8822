import type { Linearizer } from './linearizer.ts';
import type { Anomaly, ModelState, Operation } from './model.ts';

/** How one request of a session ended. */
export type OperationResult =
  | { readonly kind: 'answered'; readonly shown: ModelState }
  /** The request ran, but its response was lost. */
  | { readonly kind: 'ran' }
  /** The request may have run, or may still run. */
  | { readonly kind: 'unknown' }
  /** The request did not run. */
  | { readonly kind: 'refused' };

/** One request of a session as its client saw it. Times are milliseconds on one clock. */
export interface HistoryEntry {
  readonly operation: Operation;
  readonly invokedAt: number;
  /** When the client learned the outcome. */
  readonly endedAt: number;
  readonly ending: OperationResult;
}

export function endOperation(linearizer: Linearizer, id: number, ending: OperationResult): Anomaly | null {
  switch (ending.kind) {
    case 'answered':
      return linearizer.returned(id, ending.shown);
    case 'ran':
      return linearizer.ran(id);
    case 'refused':
      return linearizer.refused(id);
    case 'unknown':
      linearizer.lost(id);
      return null;
  }
}

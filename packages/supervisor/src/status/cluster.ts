import type { DeathReport, SaveOutcome } from '../events/events.ts';
import type { Audience } from '../events/reason.ts';
import type { Operations } from '../operations/operations.ts';
import type { Versions } from '../operations/versions.ts';
import type { OptionDifference } from '../settings/recorded-options.ts';
import type { Upstreams } from '../upstreams/upstreams.ts';
import type { Status } from './status.ts';

/** A running cluster, in the process that supervises it. */
export interface Cluster {
  readonly url: string;
  readonly adminUrl: string;
  /** `open`: for everybody, without words of the app in it. */
  status(audience?: Audience): Status;
  /**
   * Finishes what runs, saves the sessions, then ends every process and removes what only a running cluster needs: at most 10 s, and
   * for as long as sessions are being written. A further call gives the same promise.
   */
  stop(): Promise<void>;
  /** Ends every process at once, also while `stop` is under way. */
  abort(): Promise<void>;
  /**
   * Signals a node's worker (by SIGKILL unless given) and reports what came of its death. Rejects with LIMPET_UNKNOWN_NODE, LIMPET_NODE_DOWN, or
   * LIMPET_STILL_ALIVE when its app handles the signal and goes on.
   */
  kill(node: string, signal?: NodeJS.Signals): Promise<DeathReport>;
  /** Takes a changed configuration in and gives what differs. Rejects, with everything as it was, when it cannot be used. */
  reload(): Promise<readonly OptionDifference[]>;
  /** Has the access log go on in a new file, once its present one was moved away. */
  reopenLogs(): void;
  /** What an operator may wish: each returns when the wish is taken, `status` shows what comes of it. */
  readonly operations: Operations;
  /** Versions of the app, and who sees which. */
  readonly versions: Versions;
  /** The same for programs that Limpet did not start. */
  readonly upstreams: Pick<Upstreams, 'isNone' | 'drain' | 'undrain' | 'placeOf' | 'recall'>;
  /** Resolves when the cluster has stopped for any reason, with the outcome of saving its sessions; null: there were none. */
  readonly stopped: Promise<SaveOutcome | null>;
}

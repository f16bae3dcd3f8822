import type { TakesEffect } from '@limpet/config';
import {
  type AppSessions,
  type Death,
  errorTable,
  type KillGuard,
  LimpetError,
  type SilenceCause,
  type ViewNumber,
} from '@limpet/core';

/** The effects of one worker's death. Unknown values are null. */
export interface DeathReport {
  readonly node: string;
  readonly incarnation: number;
  /** Null when it died while there was no supervisor. */
  readonly pid: number | null;
  /** `SIGKILL`, `exit 1`. */
  readonly how: string;
  /** `killed`: by a signal from outside. `self`: it crashed or exited. `unknown`: its end was not observed. */
  readonly cause: Death['cause'];
  /** First line of the app's own error, where it left one. */
  readonly error: string | null;
  /** Milliseconds since the epoch at which the death was proven. */
  readonly at: number;
  /** The view without it. */
  readonly view: ViewNumber;
  /** Sessions whose primary it was. Until the takeover is complete, it is null or the worker's last report. */
  readonly sessions: number | null;
  /** Who serves its users next: its buddies, other nodes that take over no sessions, or, if none is in service, the next worker to start. */
  readonly successor?: 'buddies' | 'others' | 'next-worker';
  /** Where its app kept sessions that `sessions` does not count; absent if it had none. */
  readonly ownSessions?: Exclude<AppSessions['keptIn'], 'limpet'>;
  /** How many of them each survivor took over; empty until the takeover is complete. */
  readonly took: Readonly<Record<string, number>>;
  /** Sessions that ended with it; 0 where they have buddies, and null where Limpet keeps none. */
  readonly lost: number | null;
  /** False when `lost` is an estimate from its last report. */
  readonly lostIsExact: boolean;
  /** From the signal to the proof, if the supervisor sent the signal. */
  readonly detectedMs: number | null;
  /** From the proof until the next view was on disk and sent. */
  readonly publishedMs: number;
  /** The disk's share of that: writing the view file. */
  readonly diskMs: number;
  /** From the supervisor's signal, else from the proof, until the balancers had the next view and a buddy could load its sessions. */
  readonly servedAfterMs: number | null;
  /** From the proof until the new primaries had written all its sessions to their own logs. */
  readonly copiesAfterMs: number | null;
  /** From the proof until the node's next incarnation was in the ring. */
  readonly backAfterMs: number | null;
  /** How long `limpet kill --for` keeps the node down. The report then does not wait for the node's return. */
  readonly downMs?: number;
  /** Present if a command has caused it, such as `limpet kill`, or a restart that had to kill the worker. */
  readonly isRequested?: true;
  /** Nothing more will become known. */
  readonly complete: boolean;
}

/** An option that differs between the running cluster and the start that has inherited it. */
export interface OptionDifference {
  /** As in a configuration file: `adminPort`; `app`, `arguments`, `environment`, `folder` and `code` for the app itself. */
  readonly option: string;
  readonly running: string;
  readonly given: string;
  readonly takes: TakesEffect;
  /** A reload has found the difference, but leaves it to the operator. */
  readonly isLeft?: true;
}

export type OperationChange = Extract<ClusterEvent, { kind: 'operation' }>['change'];

/** What became of the sessions at a stop. */
export type SaveOutcome = Omit<Extract<ClusterEvent, { kind: 'sessions-saved' }>, 'kind'>;

/** What happens in a cluster, in the order it happens. */
export type ClusterEvent =
  /** Processes are being started. */
  | { readonly kind: 'starting'; readonly nodes: number; readonly balancers: number; readonly pid: number }
  /**
   * The processes of an earlier supervisor have been taken over. `nodes`, `balancers`: those that serve on. `differences`: options of this
   * start that differ from those of the running cluster. The event's name is public, so it does not say "inherited".
   */
  | {
      readonly kind: 'adopted';
      readonly term: number;
      readonly nodes: readonly string[];
      readonly balancers: readonly string[];
      readonly differences: readonly OptionDifference[];
    }
  /** One line that a process wrote. `node` is the name of a node, a balancer or a job. */
  | { readonly kind: 'output'; readonly node: string; readonly line: string }
  /** A worker listens. `notes`: other ports of its app and where they went. */
  | {
      readonly kind: 'node-ready';
      readonly node: string;
      readonly incarnation: number;
      readonly notes: readonly string[];
    }
  /** Requests are served. */
  | {
      readonly kind: 'ready';
      readonly ms: number;
      readonly url: string;
      /** Where plain HTTP is redirected to TLS; null: nowhere. */
      readonly redirectUrl: string | null;
      readonly adminUrl: string;
      /** Those that serve. */
      readonly nodes: readonly string[];
      /** The desired number of nodes; the others join later. */
      readonly wanted: number;
      /** Null: the app has shown no sessions yet. */
      readonly appSessions?: AppSessions | null;
      /** What else the app keeps in each process. */
      readonly appMemory?: readonly string[];
      /** The port that the app has passed to `listen`; absent for port 0. */
      readonly askedPort?: number;
    }
  /** A worker died that was in the cluster. */
  | { readonly kind: 'died'; readonly report: DeathReport }
  /** The final report of a death, once everything is known or 10 s have passed. */
  | { readonly kind: 'death'; readonly report: DeathReport }
  /** A worker ended before it listened and is started again after `retryMs`. `openReason`: public, without the app's error text. */
  | {
      readonly kind: 'start-failed';
      readonly node: string;
      readonly incarnation: number;
      readonly reason: string;
      readonly openReason?: string;
      /** See `Reason`. */
      readonly mayBeNoServer?: true;
      readonly shownAs?: Reason['shownAs'];
      readonly retryMs: number;
    }
  /** The node stays down. */
  | {
      readonly kind: 'node-failed';
      readonly node: string;
      readonly reason: string;
      readonly openReason?: string;
      readonly mayBeNoServer?: true;
      readonly shownAs?: Reason['shownAs'];
    }
  /** The node is in the ring: at the start, or again. */
  | { readonly kind: 'node-joined'; readonly node: string; readonly incarnation: number; readonly view: ViewNumber }
  /** A member became suspect, recovered, is killed for hanging, or is spared by a guard. */
  | {
      readonly kind: 'health';
      readonly change: 'suspect' | 'cleared' | 'kill' | 'spared';
      readonly node: string;
      readonly incarnation: number;
      readonly clock: SilenceCause | null;
      readonly silentMs: number | null;
      readonly guard: KillGuard | null;
      readonly message: string;
    }
  /** Requests have begun to wait long for these nodes, or no longer do. */
  | {
      readonly kind: 'overload';
      readonly change: 'began' | 'ended';
      readonly nodes: readonly string[];
      readonly message: string;
    }
  /** Progress of an operation, such as a drain or a restart. */
  | {
      readonly kind: 'operation';
      readonly change:
        | 'drain'
        | 'undrain'
        | 'drained'
        | 'down'
        | 'restarted'
        | 'scale'
        | 'pause'
        | 'resume'
        | 'version'
        | 'rebalance'
        | 'memory'
        | 'job'
        | 'upgrade';
      /** Null if the event concerns all nodes. */
      readonly node: string | null;
      readonly message: string;
      /** The message without the app's error text, if it has any. */
      readonly openMessage?: string;
    }
  /** A changed configuration was loaded. `takes` says when each difference takes effect. */
  | { readonly kind: 'reloaded'; readonly differences: readonly OptionDifference[] }
  /** The health of an external upstream has changed. An ejected one gets no new clients for a while. */
  | {
      readonly kind: 'upstream';
      readonly change: 'up' | 'down' | 'ejected' | 'readmitted';
      readonly pool: string;
      readonly upstream: string;
      readonly message: string;
    }
  | { readonly kind: 'balancer-died'; readonly balancer: string; readonly how: string }
  /** No node could be started. */
  | { readonly kind: 'all-failed'; readonly reason: string; readonly shownAs?: Reason['shownAs'] }
  /** Before anything is served: the sessions of the last run are back. `missing`: they were in a file that cannot be read. */
  | {
      readonly kind: 'sessions-loaded';
      readonly sessions: number;
      readonly expired: number;
      /** Signed with keys that this cluster does not have any more. */
      readonly unverified: number;
      readonly missing: number;
      readonly ms: number;
    }
  /** A file of saved sessions is not loaded, or not wholly; it is now called `now`. */
  | {
      readonly kind: 'sessions-set-aside';
      readonly file: string;
      readonly now: string;
      readonly why: string;
      readonly sessions: number | null;
    }
  /** The sessions are in files for the next start, but for `unsaved` of them. */
  | {
      readonly kind: 'sessions-saved';
      readonly sessions: number;
      readonly unsaved: number;
      readonly why: string | null;
      /** The unsaved sessions are still in this log folder, and the next start loads them. Absent: they are lost. */
      readonly keptIn?: string;
      /** The run directory is in memory, so the files outlive neither the machine nor a container. */
      readonly isInMemory?: boolean;
      readonly ms: number;
    }
  | { readonly kind: 'warning'; readonly message: string }
  /** It has a `message` if the site is falling asleep. */
  | { readonly kind: 'stopping'; readonly message?: string }
  /** With `--server-names`: the stop waits for so many requests, and the cluster serves on meanwhile. */
  | { readonly kind: 'stop-waits'; readonly requests: number; readonly message: string }
  | { readonly kind: 'stopped'; readonly ms: number };

/** Why a process is down, or what follows from that. */
export interface Reason {
  /** For the log, commands and holders of the admin token, who can read the app's output anyway. */
  readonly text: string;
  /** For all other readers. It omits the app's error text, which may contain session data. */
  readonly open: string;
  /** The app has not listened, and has shown no error either, as a queue's worker does. */
  readonly mayBeNoServer?: true;
  /** The log has the text already: as the app's own error, or as the error with which Limpet has refused to run the app. */
  readonly shownAs?: 'app-error' | 'refusal' | undefined;
}

/** Readers of a reason: `text` for those with the admin token, `open` for everybody. */
export type Audience = 'text' | 'open';

/** A reason without text from the app, which is safe for all readers. */
export const ownReason = (text: string): Reason => ({ text, open: text });

/** `TypeError: …`, `Error [ERR_X]: …`, `LIMPET_X: …` */
const namePattern = /^(?:Uncaught )?([\w$.]*(?:Error|Exception)(?: \[\w+\])?|LIMPET_\w+)(?=:|$)/;

/** Only the type of an app's error, because its message may contain secrets. */
export const kindOfError = (error: string): string => namePattern.exec(error)?.[1] ?? 'an error';

/** A reason from the error that ended the app at `node`. */
export const appReason = (node: string, error: string): Reason => ({
  text: error,
  open: `${kindOfError(error)}, see limpet logs ${node}`,
  shownAs: kindOfError(error) in errorTable ? 'refusal' : 'app-error',
});

/** `its nodes end: TypeError: …` */
export const because = (what: string, why: Reason | null): Reason =>
  why === null ? ownReason(what) : { text: `${what}: ${why.text}`, open: `${what}: ${why.open}` };

/** The report without the app's error message. */
export const openReport = (report: DeathReport): DeathReport => ({
  ...report,
  error: report.error === null ? null : kindOfError(report.error),
});

export const unknownNode = (node: string, known: readonly { readonly id: string }[]): LimpetError =>
  new LimpetError('LIMPET_UNKNOWN_NODE', {
    node,
    nodes: known.map(({ id }) => id).join(', ') || 'none, this cluster runs no app, and serves only upstreams or files',
  });

export const badCommand = (why: string): LimpetError => new LimpetError('LIMPET_BAD_COMMAND', { why });

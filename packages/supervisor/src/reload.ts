import { LimpetError } from '@limpet/core';
import { trustOf } from '@limpet/transport';
import { reasonOf } from './base/files.ts';
import type { ClusterParts } from './cluster-parts.ts';
import type { ClusterRecords } from './cluster-records.ts';
import type { MessageDispatcher } from './message-dispatcher.ts';
import type { Operations } from './operations/operations.ts';
import { type Keys, loadKeys } from './settings/keys.ts';
import {
  compareRecorded,
  keepAgreed,
  type OptionDifference,
  type RecordedOptions,
  recordOptions,
} from './settings/recorded-options.ts';
import type { Upstreams } from './upstreams/upstreams.ts';

export interface ReloadParts
  extends Pick<ClusterParts, 'options' | 'keys' | 'run' | 'readAgain' | 'onEvent' | 'environment'> {
  readonly operations: Operations;
  readonly records: ClusterRecords;
  readonly reports: MessageDispatcher;
  readonly upstreams: Upstreams;
}

/** How often a reload looks whether the nodes have been started anew. */
const lookMs = 250;

/** What parts of this process took from the options when they were made: the next supervisor has the new ones. */
const madeWith = ['adminHost', 'adminPort', 'balancers', 'hangKillMs', 'keepSessions'] as const;
const fixed: ReadonlySet<string> = new Set(['adminHost', 'adminPort', 'balancers', 'hangKill', 'keepSessions']);

/** Takes a changed configuration into a cluster that runs. No connection is closed for it and no process killed. */
export class Reload {
  readonly #parts: ReloadParts;
  #running: Promise<readonly OptionDifference[]> | null = null;
  /** What the processes were started with, or told since: a changed app is known by its digest then. */
  #recorded: RecordedOptions;

  constructor(parts: ReloadParts) {
    this.#parts = parts;
    this.#recorded = recordOptions(parts.options, parts.keys);
  }

  /**
   * Reads the configuration again and gives what has changed. What only a new process can take begins a rolling restart; what
   * all must agree on stays (`takes: 'stop'`). Rejects, and nothing has changed, when the configuration cannot be used.
   */
  run(isServing = true): Promise<readonly OptionDifference[]> {
    if (!isServing) return Promise.reject(refuse('it starts or ends at the moment'));
    this.#running ??= this.#take().finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  async #take(): Promise<readonly OptionDifference[]> {
    const { options, keys, run, readAgain, operations, records, reports, upstreams, onEvent } = this.#parts;
    if (readAgain === null) throw refuse('it has no configuration to read');
    const given = await readAgain();
    // Nothing has changed yet when it throws.
    for (const pool of given.pools ?? []) trustOf(pool);
    const before = this.#recorded;
    const givenKeys = loadKeys(given.secretFile, run.keys);
    const isSamePlace = givenKeys.keyId === keys.keyId;
    // Nobody would serve while it is started anew.
    const isAlone = operations.nodes === 1 && given.nodes === 1;
    const differences = compareRecorded(before, recordOptions(given, givenKeys)).map((difference): OptionDifference => {
      const takes = difference.option === 'secrets' && isSamePlace ? 'restart' : difference.takes;
      const isFixed = fixed.has(difference.option) || (takes === 'restart' && isAlone);
      return { ...difference, takes: isFixed ? 'stop' : takes };
    });
    const kept = Object.fromEntries(madeWith.map((name) => [name, options[name]]));
    // The same repository may have another password by now; another one is for the next start.
    const store = String(given.store) === String(options.store) ? given.store : options.store;
    // The one place that changes them: every part reads them here each time.
    Object.assign(
      options,
      { ...keepAgreed(given, before), store, secretFile: options.secretFile, nodes: given.nodes },
      kept,
    );
    const isNewSigner = isSamePlace && !keys.macKeys.some((key) => isSame(key, givenKeys.macKeys[0]));
    if (isSamePlace) Object.assign(keys, { macKeys: isNewSigner ? joined(keys, givenKeys) : givenKeys.macKeys });
    this.#recorded = recordOptions(options, keys);
    records.writeOptions(this.#recorded);
    upstreams.follow();
    reports.welcomeBalancers();
    onEvent({ kind: 'reloaded', differences });
    this.#begin(differences, given.nodes);
    if (isNewSigner && !isAlone) this.#againWhenRestarted();
    return differences;
  }

  /** What has to be done to the nodes. The configuration is taken already: that it cannot be done now is no reason to refuse it. */
  #begin(differences: readonly OptionDifference[], nodes: number): void {
    const { operations, environment } = this.#parts;
    const takes = (how: OptionDifference['takes']) => differences.some((difference) => difference.takes === how);
    try {
      if (takes('scale')) operations.scale(nodes);
      if (takes('restart')) operations.restart(null);
    } catch (error) {
      environment.warn(`of the new configuration: ${reasonOf(error)}`);
    }
  }

  /** Nobody may sign with a key before everybody verifies with it: the nodes are started anew twice. */
  #againWhenRestarted(): void {
    const { operations, environment } = this.#parts;
    const timer = setInterval(() => {
      if (operations.restarts.length > 0) return;
      clearInterval(timer);
      this.run().catch((error: unknown) => environment.warn(`new secrets do not sign yet: ${reasonOf(error)}`));
    }, lookMs).unref();
  }
}

const refuse = (why: string): LimpetError => new LimpetError('LIMPET_BAD_COMMAND', { why });

const isSame = (a: Uint8Array, b: Uint8Array | undefined): boolean => b !== undefined && Buffer.compare(a, b) === 0;

/** The running keys as they are, and behind them those that are new: they verify, and do not sign. */
const joined = (running: Keys, given: Keys): readonly Uint8Array[] => [
  ...running.macKeys,
  ...given.macKeys.filter((key) => !running.macKeys.some((known) => isSame(known, key))),
];

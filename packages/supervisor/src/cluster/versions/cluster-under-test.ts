import type { Config } from '@limpet/config';
import { messageOf } from '@limpet/core';
import { because, type ClusterEvent, kindOfError, ownReason, type Reason } from '../../base/events.ts';

/** The lines of output that wait for the command to fetch them. */
const unreadLinesMax = 200;

/** The type of `startCluster`, which this folder cannot import. */
export type ClusterStarter = (
  options: Config,
  onEvent: (event: ClusterEvent) => void,
  signal: AbortSignal,
) => Promise<{ readonly url: string; stop(): Promise<void>; abort(): Promise<void> }>;

export interface TestProgress {
  /** Null until the tested version serves. */
  readonly url: string | null;
  /** Why the test fails whatever its command says, or null. */
  readonly failure: string | null;
  /** What the app has written since the last report. */
  readonly output: readonly string[];
}

/**
 * The cluster of one node in which `limpet deploy --test` runs a version. It shares no view, balancer or session log with the site. So no
 * user can reach the tested version, and no other version can respond to the test, whichever node dies.
 */
export class ClusterUnderTest {
  #failure: Reason | null = null;
  #url: string | null = null;
  #unread: string[] = [];
  #wasReady = false;
  readonly #stopping = new AbortController();
  /** Null if the start has failed. */
  readonly #started: Promise<Awaited<ReturnType<ClusterStarter>> | null>;

  /** `plan` may throw, which fails the test. */
  constructor(start: ClusterStarter, plan: () => Config) {
    this.#started = this.#start(start, plan);
  }

  async #start(start: ClusterStarter, plan: () => Config) {
    try {
      const cluster = await start(plan(), (event) => this.#onEvent(event), this.#stopping.signal);
      this.#url = cluster.url;
      return cluster;
    } catch (error) {
      this.#fail(ownReason(`it does not start: ${messageOf(error)}`));
      return null;
    }
  }

  /** The tested node gets no second attempt. */
  #onEvent(event: ClusterEvent): void {
    switch (event.kind) {
      case 'output':
        if (this.#unread.push(event.line) > unreadLinesMax) this.#unread.shift();
        return;
      case 'start-failed':
      case 'node-failed':
        this.#fail(because('it does not start', { text: event.reason, open: event.openReason ?? event.reason }));
        return;
      case 'died': {
        const { how, error } = event.report;
        const death = `its node has died (${how})`;
        this.#fail(error === null ? ownReason(death) : because(death, { text: error, open: kindOfError(error) }));
        return;
      }
      case 'node-ready':
        if (this.#wasReady) this.#fail(ownReason('its node had to be restarted'));
        this.#wasReady = true;
    }
  }

  #fail(why: Reason): void {
    if (this.#stopping.signal.aborted) return;
    this.#failure = why;
    this.#stopping.abort();
    // Not at once: the cluster is in the middle of handling the event.
    queueMicrotask(() => void this.abort());
  }

  get failure(): Reason | null {
    return this.#failure;
  }

  report(): TestProgress {
    return { url: this.#url, failure: this.#failure?.text ?? null, output: this.#unread.splice(0) };
  }

  /** Resolves when no process is left. An app that has started gets its usual time to end. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await (await this.#started)?.stop();
  }

  async abort(): Promise<void> {
    this.#stopping.abort();
    await (await this.#started)?.abort();
  }
}

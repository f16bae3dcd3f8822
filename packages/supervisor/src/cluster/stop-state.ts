import type { SaveOutcome } from '../base/events.ts';
import { defer } from '../base/waiting.ts';

/** How far the stop of a cluster has come. stop.ts takes the steps. */
export class StopState {
  /** Interrupts or prevents the save of the sessions. */
  readonly forced = new AbortController();
  readonly saved = defer<SaveOutcome | null>();
  /** What the stop waits for while the cluster serves on; null if it has not waited long. */
  readonly notice = defer<string | null>();
  /** The ports have closed at a moment without requests, so the stop ends before --stop-timeout does. */
  isEarly = false;
  /** The site is falling asleep, and nobody has asked for a stop. */
  isSleep = false;
  #running: Promise<void> | null = null;
  #cutRequests = 0;
  #sessions = 0;

  get hasBegun(): boolean {
    return this.#running !== null;
  }

  /** The requests that balancers have cut as they stopped. */
  get cutRequests(): number {
    return this.#cutRequests;
  }

  /** The sessions that the workers had before they ended. */
  get sessions(): number {
    return this.#sessions;
  }

  /** Only the first call runs `stop`. A further call gives the same promise. */
  once(stop: () => Promise<void>): Promise<void> {
    this.#running ??= stop();
    return this.#running;
  }

  countCut(requests: number): void {
    this.#cutRequests += requests;
  }

  forgetCut(): void {
    this.#cutRequests = 0;
  }

  noteSessions(reported: number): void {
    this.#sessions = Math.max(this.#sessions, reported);
  }
}

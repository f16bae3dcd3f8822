import type { Death, RequestId } from '@limpet/core';
import type { Thread } from './scheduler.ts';

/** A process as the kernel knows it. */
export class Process {
  /** `n1.2`, `b1.1`, `supervisor.3`. */
  readonly name: string;
  readonly threads: Thread[] = [];
  isAlive = true;
  #stops = 0;
  /** Since when it has been standing still, the last time that it was stopped. */
  stoppedAtMs = 0;
  end: Pick<Death, 'cause' | 'how' | 'running'> | null = null;
  readonly #whenDead: (() => void)[] = [];

  constructor(name: string) {
    this.name = name;
  }

  /** SIGSTOP: nothing of it runs, its sockets stay open. */
  get isStopped(): boolean {
    return this.#stops > 0;
  }

  /** Stops may overlap: it runs again when each has been taken back by `goOn`. */
  stop(nowMs: number): void {
    if (!this.isStopped) this.stoppedAtMs = nowMs;
    this.#stops += 1;
  }

  goOn(): void {
    if (this.isAlive) this.#stops -= 1;
  }

  /** What the kernel does at its death: connections end. */
  whenDead(run: () => void): void {
    this.#whenDead.push(run);
  }

  kill(): void {
    this.die('killed', 'SIGKILL', null);
  }

  die(cause: Death['cause'], how: string, running: readonly RequestId[] | null): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.#stops = 0;
    this.end = { cause, how, running };
    for (const thread of this.threads) thread.backlog.length = 0;
    for (const run of this.#whenDead) run();
    this.#whenDead.length = 0;
  }
}

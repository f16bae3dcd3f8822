import { confirmMs } from '@limpet/core';
import { isStopped, quietTurnMs } from '@limpet/system';
import type { ProcessEnvironment } from './environment.ts';
import { describeHangLimit } from './health-monitor.ts';
import type { RunningChild } from './running-child.ts';

/** A balancer reports twice in this time. */
const checkMs = 1_000;
/** A balancer that has not reported yet may still be loading its code, so a short --hang-timeout does not apply to it. */
export const balancerStartMs = 30_000;

/**
 * Kills one balancer process when it hangs, by the times that apply to a worker. It needs none of a worker's guards, because it holds no
 * state. Silence is counted in checks, so the time in which the supervisor itself did not run does not count.
 */
export class BalancerWatch {
  /** Why it was killed; null while it was not. */
  hung: string | null = null;
  /** Its last report has said that it has had a request lately. */
  isServing = false;
  readonly #environment: Pick<ProcessEnvironment, 'options' | 'pace'>;
  readonly #running: RunningChild;
  #timer: NodeJS.Timeout | undefined;
  #silentMs = 0;
  #hasReported = false;

  constructor(environment: Pick<ProcessEnvironment, 'options' | 'pace'>, running: RunningChild) {
    this.#environment = environment;
    this.#running = running;
    this.#checkAfter(checkMs);
  }

  /** It has been silent for so long that it probably serves nobody. */
  get isSuspect(): boolean {
    return this.#silentMs >= confirmMs;
  }

  /** Call at each of its reports. In a quiet cluster, only a balancer that `isServing` reports again before the next turn. */
  heard(isServing = false): void {
    this.#silentMs = 0;
    this.#hasReported = true;
    this.isServing = isServing;
    this.#checkAfter(checkMs + (this.#environment.pace.isQuiet && !isServing ? quietTurnMs : 0));
  }

  #checkAfter(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#check(), ms).unref();
  }

  async #check(): Promise<void> {
    const { options, pace } = this.#environment;
    if (this.#running.dead) return;
    // No request can wake a cluster whose balancer hangs.
    pace.markActive();
    this.#silentMs += checkMs;
    this.#checkAfter(checkMs);
    const isPaused = this.isSuspect && (await isStopped(this.#running.pid)) && this.isSuspect;
    const limitMs = Math.max(options.hangKillMs, this.#hasReported ? 0 : balancerStartMs);
    if (!isPaused && (options.hangKillMs === 0 || this.#silentMs < limitMs)) return;
    this.hung ??= `its ${isPaused ? 'process has been stopped' : 'loop has been blocked'} for ${this.#silentMs / 1_000} s, and ${describeHangLimit(isPaused ? 'process' : 'loop', options.hangKillMs)}`;
    this.#running.kill('SIGKILL');
  }
}

import { closeSync, openSync } from 'node:fs';

export type SignalAction =
  /** Finish running requests, then exit 0. */
  | { readonly kind: 'drain'; readonly signal: string }
  /** End everything at once, exit 130. */
  | { readonly kind: 'end' }
  /** Read the configuration again. */
  | { readonly kind: 'reload' }
  | { readonly kind: 'ignore' };

/** npm and the terminal each deliver a Ctrl-C to a script under `exec`, within a millisecond of each other. */
const secondInterruptMs = 1000;

/** Maps signals to actions. `nowMs` may come from any monotonic clock. */
export class SignalRules {
  readonly #hasTerminal: boolean;
  #drainingSince: number | null = null;

  constructor(hasTerminal: boolean) {
    this.#hasTerminal = hasTerminal;
  }

  step(signal: 'SIGINT' | 'SIGTERM' | 'SIGHUP', nowMs: number): SignalAction {
    if (signal === 'SIGHUP' && !this.#hasTerminal) return { kind: 'reload' };
    if (this.#drainingSince === null) {
      this.#drainingSince = nowMs;
      return { kind: 'drain', signal };
    }
    if (signal === 'SIGINT' && nowMs - this.#drainingSince >= secondInterruptMs) return { kind: 'end' };
    return { kind: 'ignore' };
  }
}

/**
 * Whether SIGHUP means a closed terminal: the process has a controlling terminal and uses it. Node resets the ignored SIGHUP that `nohup`
 * sets, so nohup is detected by none of the three streams being a terminal.
 */
export function hasTerminal(): boolean {
  if (!process.stdin.isTTY && !process.stdout.isTTY && !process.stderr.isTTY) return false;
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

import type { Control } from './control.ts';
import type { ClusterOptions } from './options.ts';
import type { Places } from './places.ts';
import { retireLogs } from './session-log/log-folder.ts';
import type { Life, Slot } from './slot.ts';
import { stopProcesses } from './stop.ts';
import type { ViewLoop } from './view-loop.ts';
import type { Views } from './views.ts';
import { nodesOf, type WishBook } from './wishes.ts';

export interface OnlyNodeParts {
  readonly options: Pick<ClusterOptions, 'drainMs' | 'app'>;
  readonly views: Views;
  readonly loop: Pick<ViewLoop, 'view' | 'begin' | 'step'>;
  readonly places: Pick<Places, 'sessionLog'>;
  readonly control: Control;
  readonly wishes: WishBook;
}

/**
 * Restarts the only node of a cluster. No other node can take its sessions, and the app may not run twice: so it is a
 * full stop of the nodes alone. The balancers keep the requests that come until the next process serves.
 */
export class OnlyNode {
  readonly #parts: OnlyNodeParts;

  constructor(parts: OnlyNodeParts) {
    this.#parts = parts;
  }

  mayRestart(): boolean {
    const { wishes, loop } = this.#parts;
    return nodesOf(wishes.now).length === 1 && loop.view !== null;
  }

  /** Resolves when its process has ended and the next one may load the sessions. Rejects when the view file cannot be written. */
  async end({ id }: Slot, life: Life): Promise<void> {
    const { options, views, loop, control, places } = this.#parts;
    const homing = loop.view?.homing;
    // The next process is the first of a new term, as after a full stop: it takes the sessions from the retired logs.
    const term = views.takeTerm(0, Date.now());
    views.forget();
    loop.begin(term, null);
    loop.step({ kind: 'want', nodes: [id] });
    if (homing !== undefined) loop.step({ kind: 'home', homing });
    life.leaving = true;
    clearTimeout(life.timer);
    const times = { spreadMs: options.drainMs, ownEndMs: options.app?.ownEndMs ?? 0, flushes: true };
    await stopProcesses([{ name: id, running: life.running }], 'app', control, options.drainMs, times);
    // The next process opens the logs after its welcome, which cannot have been sent yet.
    if (places.sessionLog !== null) retireLogs(places.sessionLog.path, term);
  }
}

import { type Pin, PinTable, packPins } from '@limpet/core';
import type { ControlPeer, ControlServer } from '../control/control-server.ts';

/**
 * Has every balancer know who is pinned where: tells each what the others have learned, and a new one everything. A supervisor that
 * has just come knows nothing, and is told by the balancers that run.
 */
export class PinExchange {
  readonly #control: Pick<ControlServer, 'of'>;
  readonly #table = new PinTable();

  constructor(control: Pick<ControlServer, 'of'>) {
    this.#control = control;
  }

  /** Tells a balancer that has just come. */
  greet(balancer: ControlPeer): void {
    tell(balancer, this.#table.all(Date.now()));
  }

  /** A balancer has learned these. */
  take(from: ControlPeer, pins: readonly Pin[]): void {
    const news = this.#table.learn(pins, Date.now());
    for (const balancer of this.#control.of('balancer')) if (balancer !== from) tell(balancer, news);
  }
}

function tell(balancer: ControlPeer, pins: readonly Pin[]): void {
  for (const batch of packPins(pins)) balancer.send({ kind: 'pins', pins: batch });
}

import type { Welcome } from '@limpet/config';
import { SupervisorLink } from '@limpet/transport';
import { type BalancerIdentity, spawnSibling } from './launch.ts';

/**
 * Keeps the listening socket open and starts the next balancer on it, for a supervisor that took over a cluster and could not inherit the
 * socket. It never accepts connections. If the only balancer dies, clients wait in the backlog instead of being refused.
 */
export class PortHolder {
  readonly #link: SupervisorLink;
  readonly #onEnd: (code: number) => void;

  constructor(run: BalancerIdentity, onEnd: (code: number) => void) {
    let hasRedirect = false;
    this.#onEnd = onEnd;
    this.#link = new SupervisorLink({
      ...run,
      seen: () => null,
      onMessage: (message) => {
        if (message.kind === 'stop') this.end();
        else if (message.kind === 'spawn') spawnSibling(message, hasRedirect, (reply) => void this.#link.send(reply));
        else if (message.kind === 'welcome') hasRedirect = (message as Welcome).redirect !== undefined;
      },
      onOrphaned: () => this.end(),
      warn: () => {},
    });
  }

  end(): void {
    this.#link.close();
    this.#onEnd(0);
  }
}

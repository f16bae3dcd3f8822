import { Socket } from 'node:net';
import type { Welcome } from '@limpet/config';
import { listenFd, redirectFd } from '@limpet/system';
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
    const ports = [openPort(listenFd)];
    let hasRedirect = false;
    this.#onEnd = onEnd;
    this.#link = new SupervisorLink({
      ...run,
      seen: () => null,
      onMessage: (message) => {
        if (message.kind === 'stop') this.end();
        else if (message.kind === 'spawn')
          spawnSibling(message, hasRedirect, ports, (reply) => void this.#link.send(reply));
        else if (message.kind === 'welcome' && !hasRedirect && (message as Welcome).redirect !== undefined) {
          hasRedirect = true;
          ports.push(openPort(redirectFd));
        }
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

/** Opens a listening socket without accepting on it. That also makes it non-blocking, which the process that started this one may not have done. */
const openPort = (fd: number): Socket => new Socket({ fd, readable: false, writable: false });

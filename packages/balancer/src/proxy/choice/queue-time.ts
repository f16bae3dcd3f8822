import type { View } from '@limpet/core';
import type { NodePermit, PermitResult } from '../node-permit.ts';
import type { ProxyRequest } from '../request.ts';

/** The time that one request spends in the queues of nodes. `--queue-timeout` limits all of its waits together. */
export class QueueTime {
  readonly #request: ProxyRequest;
  /** Those of the request's attempts that have had to wait. */
  readonly #permits: NodePermit[] = [];

  constructor(request: ProxyRequest) {
    this.#request = request;
  }

  /** Waits for the permit, for as long as the request has left. `view`: the one by which the node was chosen. */
  wait(permit: NodePermit, view: View): Promise<PermitResult> {
    const request = this.#request;
    const spentMs = this.#permits.reduce((sum, { waitedMs }) => sum + waitedMs, 0);
    this.#permits.push(permit);
    // A request that may have run has to come back while the session log remembers its id, so its deadline limits the wait.
    if (request.attempts.prior !== null) return request.waitFor(permit.wait(view, request.waitLeftMs));
    return permit.wait(view, Math.ceil(request.settings.clientLimits.queueTimeoutMs - spentMs));
  }
}

import type { ResponseHead } from '../http/response-head.ts';
import type { LoadPeriod, OverloadRule } from '../rules/overload.ts';
import type { ExchangeController } from '../upstream/upstream-client.ts';
import type { NodeConnections } from '../upstream/upstream-connections.ts';
import { Attempt } from './attempt.ts';
import type { ProxyRequest } from './request.ts';

/** An attempt at a node. It tells the node's `OverloadRule` how long its response has taken, or that its client has given up. */
export class NodeAttempt extends Attempt {
  readonly #request: ProxyRequest;
  readonly #overload: OverloadRule;
  readonly #queuedMs: number;
  /** Null unless the request is sent and has no response yet. */
  #period: LoadPeriod | null = null;
  #sentMs = 0;

  /** `queuedMs`: how long it has waited in the node's queue. To the rule, it was sent when that wait began. */
  constructor(request: ProxyRequest, node: NodeConnections, announcesStart: boolean, queuedMs: number) {
    super(request, node, announcesStart);
    this.#request = request;
    this.#overload = node.overload;
    this.#queuedMs = queuedMs;
  }

  override get waitingSinceMs(): number | null {
    return this.#period === null || this.#request.hasClientLeft ? null : this.#sentMs;
  }

  override started(controller: ExchangeController): void {
    const nowMs = performance.now();
    this.#sentMs = nowMs - this.#queuedMs;
    this.#request.attempts.countWait(nowMs - this.#request.unsentSinceMs);
    if (!this.isDone) this.#period = this.#overload.enter();
    super.started(controller);
  }

  override head(head: ResponseHead): void {
    if (this.#period !== null && head.isFinal) {
      this.#leave();
      if (head.verdict === undefined)
        this.#overload.countResponse(this.#sentMs, head.isBusy, !this.#request.hasClientLeft, performance.now());
    }
    super.head(head);
  }

  override clientLeft(): void {
    if (this.#period !== null) this.#overload.countGivenUp(this.#sentMs, performance.now());
    super.clientLeft();
  }

  protected override detach(): void {
    this.#leave();
    super.detach();
  }

  #leave(): void {
    if (this.#period !== null) this.#overload.leave(this.#period);
    this.#period = null;
  }
}

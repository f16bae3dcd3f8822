import { AsyncResource } from 'node:async_hooks';
import type { RequestPlace } from '../http/internal-head.ts';

interface EarlyRequest {
  readonly number: number;
  readonly start: () => void;
  /** Each request starts in its own asynchronous context, whichever request's callback releases it. */
  readonly context: AsyncResource;
}

interface Sequence {
  next: number;
  /** Read before their turn, in ascending order. */
  readonly early: EarlyRequest[];
}

/** The end of the present turn proves nothing, because the missing request may have been written after the turn began. */
const quietTurnsMin = 2;
/** Ends the wait if connections keep coming. A balancer opens fewer empty connections than this ahead of a request. */
const turnsMax = 40;
/** Each balancer that has ended leaves a sender behind. */
const sendersMax = 1_000;

/**
 * Starts requests in the order in which their balancer has written them. They come on many connections, which the kernel reports in an
 * order of its own. A missing request lies in an accepted socket, or in the backlog, of which each turn accepts one connection. So after a
 * whole turn without a new connection it will not come, and nobody waits for it any longer.
 */
export class RequestOrder {
  readonly #bySender = new Map<string, Sequence>();
  #connections = 0;

  countConnection(): void {
    this.#connections += 1;
  }

  /** Calls `start` now or later. */
  run({ sender, number }: RequestPlace, start: () => void): void {
    let sequence = this.#bySender.get(sender);
    if (sequence === undefined) {
      if (this.#bySender.size >= sendersMax) this.#bySender.clear();
      sequence = { next: 0, early: [] };
      this.#bySender.set(sender, sequence);
    }
    const { early } = sequence;
    if (number <= sequence.next && early.length === 0) {
      sequence.next = Math.max(sequence.next, number + 1);
      start();
      return;
    }
    const at = early.findLastIndex((other) => other.number < number) + 1;
    early.splice(at, 0, { number, start, context: new AsyncResource('limpet.request') });
    setImmediate(this.#startFirst, sequence, this.#connections, 1, sequence.next, 0);
  }

  /** Scheduled once for each early request, so that each starts in a callback of its own, as it would have in Node's parser. */
  readonly #startFirst = (
    sequence: Sequence,
    connections: number,
    quietTurns: number,
    awaited: number,
    turns: number,
  ): void => {
    const [first] = sequence.early;
    if (first === undefined) return;
    const quiet = connections === this.#connections ? quietTurns : 0;
    const waited = awaited === sequence.next ? turns : 0;
    if (first.number > sequence.next && quiet < quietTurnsMin && waited < turnsMax) {
      setImmediate(this.#startFirst, sequence, this.#connections, quiet + 1, sequence.next, waited + 1);
      return;
    }
    sequence.early.shift();
    sequence.next = Math.max(sequence.next, first.number + 1);
    first.context.runInAsyncScope(first.start);
  };
}

import { assert } from '@limpet/core';
import {
  type Anomaly,
  applyOperation,
  classifyAnomaly,
  formatState,
  isRead,
  type ModelState,
  type Operation,
} from './model.ts';

/** Maximum orders searched for one response. Above it the result is `undecided`. */
const configurationsMax = 4_096;

/** One possible linearization of the history so far. */
interface Configuration {
  readonly state: ModelState;
  /** Pending or unknown operations that have taken effect, each with the state that its response must show. */
  readonly done: ReadonlyMap<number, string>;
}

/**
 * Checks one session's history for linearizability while it is being made: every operation must have taken effect at
 * one moment between its invocation and its answer, and every answer must show the session as it was then. An operation
 * of unknown end may have taken effect at any moment since its invocation, may do so later, or never.
 *
 * Just-in-time linearization (Lowe, "Testing for linearizability", 2017) with memoised configurations as in Wing and Gong's
 * search: an operation is given its moment only when an answer needs it. Between two quiescent points only the possible states are kept,
 * so memory does not grow with the history.
 */
export class Linearizer {
  #configurations: readonly Configuration[];
  /** Operations that may still take effect. */
  readonly #open = new Map<number, Operation>();
  readonly #unknown = new Set<number>();
  #next = 0;

  constructor(initial: ModelState = null) {
    this.#configurations = [{ state: initial, done: new Map() }];
  }

  /** Unknown operations whose effect has not been seen yet. Each doubles the search. */
  get undecided(): number {
    return this.#unknown.size;
  }

  /** Records that a request was sent, and returns its id. */
  invoke(operation: Operation): number {
    const id = this.#next++;
    this.#open.set(id, operation);
    return id;
  }

  /** Returns null if the response is possible, else the anomaly. Checking continues from `shown` either way. */
  returned(id: number, shown: ModelState): Anomaly | null {
    return this.#settle(id, formatState(shown), shown);
  }

  /** The operation ran, but its response was lost. */
  ran(id: number): Anomaly | null {
    return this.#settle(id, null, null);
  }

  /** The operation did not run. */
  refused(id: number): Anomaly | null {
    const operation = this.#removePending(id);
    this.#open.delete(id);
    const left = this.#configurations.filter(({ done }) => !done.has(id));
    if (left.length > 0) {
      this.#configurations = left;
      return null;
    }
    this.#configurations = without(this.#configurations, id);
    return {
      kind: 'doubled',
      count: 1,
      text: `${operation.kind} was refused as not executed, but its effect was seen`,
    };
  }

  /** The outcome of the operation is unknown. */
  lost(id: number): void {
    const operation = this.#removePending(id);
    if (isRead(operation)) {
      this.#open.delete(id);
      this.#configurations = without(this.#configurations, id);
      return;
    }
    this.#unknown.add(id);
    this.#forgetSettled();
  }

  #settle(id: number, wanted: string | null, shown: ModelState): Anomaly | null {
    const operation = this.#removePending(id);
    const search = this.#search(id, operation, wanted);
    this.#open.delete(id);
    if (search.kind === 'found') {
      this.#configurations = search.configurations;
      this.#forgetSettled();
      return null;
    }
    // Continue from the observed state, so that one fault is reported once.
    const after = operation.kind === 'logout' || wanted === null ? null : shown;
    this.#configurations = [{ state: after, done: new Map() }];
    if (search.kind === 'given up') {
      return { kind: 'undecided', count: 1, text: `more than ${configurationsMax} orders are possible` };
    }
    return classifyAnomaly(operation, search.expected, shown);
  }

  /** Finds all configurations in which `id` shows `wanted`. The other states it could show are collected as `expected`. */
  #search(id: number, operation: Operation, wanted: string | null): Search {
    const found = new Map<string, Configuration>();
    const seen = new Set<string>();
    const expected: ModelState[] = [];
    const stack = [...this.#configurations];
    for (let from = stack.pop(); from !== undefined; from = stack.pop()) {
      const early = from.done.get(id);
      if (early !== undefined) {
        if (wanted === null || early === wanted) keep(found, { state: from.state, done: remove(from.done, id) });
        else expected.push(from.state);
        continue;
      }
      const { after, shown } = applyOperation(from.state, operation);
      if (wanted === null || formatState(shown) === wanted) keep(found, { state: after, done: from.done });
      else expected.push(shown);
      for (const [other, open] of this.#open) {
        if (other === id || from.done.has(other)) continue;
        const effect = applyOperation(from.state, open);
        const to = { state: effect.after, done: new Map([...from.done, [other, formatState(effect.shown)]]) };
        const key = formatConfiguration(to);
        if (seen.has(key)) continue;
        if (seen.size >= configurationsMax) return { kind: 'given up' };
        seen.add(key);
        stack.push(to);
      }
    }
    return found.size > 0 ? { kind: 'found', configurations: [...found.values()] } : { kind: 'impossible', expected };
  }

  /** Drops unknown operations that have taken effect in every configuration. */
  #forgetSettled(): void {
    for (const id of this.#unknown) {
      if (!this.#configurations.every(({ done }) => done.has(id))) continue;
      this.#unknown.delete(id);
      this.#open.delete(id);
      this.#configurations = without(this.#configurations, id);
    }
  }

  #removePending(id: number): Operation {
    const operation = this.#open.get(id);
    assert(operation !== undefined && !this.#unknown.has(id), 'an operation ends once');
    return operation;
  }
}

type Search =
  | { readonly kind: 'found'; readonly configurations: readonly Configuration[] }
  | { readonly kind: 'impossible'; readonly expected: readonly ModelState[] }
  | { readonly kind: 'given up' };

const formatConfiguration = ({ state, done }: Configuration): string =>
  `${formatState(state)}|${[...done]
    .sort(([a], [b]) => a - b)
    .map(([id, shown]) => `${id}=${shown}`)
    .join('|')}`;

function keep(found: Map<string, Configuration>, configuration: Configuration): void {
  found.set(formatConfiguration(configuration), configuration);
}

function remove(done: ReadonlyMap<number, string>, id: number): ReadonlyMap<number, string> {
  const left = new Map(done);
  left.delete(id);
  return left;
}

/** Removes `id` from `done`, and merges configurations that become equal. */
function without(configurations: readonly Configuration[], id: number): readonly Configuration[] {
  const left = new Map<string, Configuration>();
  for (const { state, done } of configurations) keep(left, { state, done: done.has(id) ? remove(done, id) : done });
  return [...left.values()];
}

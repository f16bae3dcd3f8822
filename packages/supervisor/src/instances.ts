import type { NodeId } from '@limpet/core';
import { every } from '@limpet/transport';
import type { Control } from './control.ts';
import type { Life, Slot } from './slot.ts';
import type { Wishes } from './wishes.ts';

const lookMs = 250;

/**
 * The `NODE_APP_INSTANCE` of each node. Exactly one has 0: the first that is to run of the version that users are on their
 * way to, else of the main one. Nodes that are drained or stay down come last.
 */
export function numberInstances(
  { versions, rollout, drained }: Pick<Wishes, 'versions' | 'rollout' | 'drained'>,
  isDown: (node: NodeId) => boolean,
): readonly NodeId[] {
  const first = versions.find(({ name }) => name === rollout?.to) ?? versions[0];
  const all = [first, ...versions.filter((one) => one !== first)].flatMap(({ nodes }) => nodes);
  const isOut = (node: NodeId): boolean => drained.includes(node) || isDown(node);
  return [...all.filter((node) => !isOut(node)), ...all.filter(isOut)];
}

interface InstancesParts {
  readonly wishes: { readonly now: Wishes };
  readonly workers: { readonly slots: readonly Slot[] };
  readonly control: Pick<Control, 'tellApp'>;
}

/** Tells each node its number, before its app's code runs and whenever it changes. */
export class Instances {
  readonly #parts: InstancesParts;
  readonly #told = new WeakMap<Life, number>();
  readonly close: () => void;

  constructor(parts: InstancesParts) {
    this.#parts = parts;
    this.close = every(lookMs, () => this.tell());
  }

  /** The app's code runs from now on, and reads its number. */
  letRun({ id }: Slot, { incarnation }: Life): void {
    this.tell();
    this.#parts.control.tellApp(id, incarnation, { kind: 'run' });
  }

  tell(): void {
    const { wishes, workers, control } = this.#parts;
    const order = numberInstances(wishes.now, (node) =>
      workers.slots.some(({ id, givenUp }) => id === node && givenUp),
    );
    const changed = workers.slots.flatMap(({ id, life }) => {
      const number = order.indexOf(id);
      if (life === null || number < 0 || !life.isConnected || this.#told.get(life) === number) return [];
      return [{ id, life, number }];
    });
    // The node that loses the 0 is told before the node that gets it.
    for (const { id, life, number } of changed.sort((one, other) => other.number - one.number)) {
      this.#told.set(life, number);
      control.tellApp(id, life.incarnation, { kind: 'instance', number });
    }
  }
}

import type { NodeId } from '@limpet/core';
import { every } from '@limpet/transport';
import type { ControlServer } from '../control/control-server.ts';
import type { NodeSlot, WorkerProcess } from '../workers/slot.ts';
import type { DesiredState } from './desired-state.ts';

const lookMs = 250;

/**
 * The `NODE_APP_INSTANCE` of each node. Exactly one has 0: the first node of a rollout's target version, or else of the main version. Nodes
 * that are drained or stay down come last.
 */
export function numberInstances(
  { versions, rollout, drained }: Pick<DesiredState, 'versions' | 'rollout' | 'drained'>,
  isDown: (node: NodeId) => boolean,
): readonly NodeId[] {
  const first = versions.find(({ name }) => name === rollout?.to) ?? versions[0];
  const all = [first, ...versions.filter((one) => one !== first)].flatMap(({ nodes }) => nodes);
  const isOut = (node: NodeId): boolean => drained.includes(node) || isDown(node);
  return [...all.filter((node) => !isOut(node)), ...all.filter(isOut)];
}

interface InstancesParts {
  readonly desiredState: { readonly now: DesiredState };
  readonly workers: { readonly slots: readonly NodeSlot[] };
  readonly control: Pick<ControlServer, 'tellApp'>;
}

/** Tells each node its number, before its app's code runs and whenever it changes. */
export class Instances {
  readonly #parts: InstancesParts;
  readonly #reported = new WeakMap<WorkerProcess, number>();
  readonly close: () => void;

  constructor(parts: InstancesParts) {
    this.#parts = parts;
    this.close = every(lookMs, () => this.tell());
  }

  /** Sends the instance number first, because the app may read it as soon as it runs. */
  letRun({ id }: NodeSlot, { incarnation }: WorkerProcess): void {
    this.tell();
    this.#parts.control.tellApp(id, incarnation, { kind: 'run' });
  }

  tell(): void {
    const { desiredState, workers, control } = this.#parts;
    const order = numberInstances(desiredState.now, (node) =>
      workers.slots.some(({ id, givenUp }) => id === node && givenUp),
    );
    const changed = workers.slots.flatMap(({ id, life }) => {
      const number = order.indexOf(id);
      if (life === null || number < 0 || !life.isConnected || this.#reported.get(life) === number) return [];
      return [{ id, life, number }];
    });
    // The node that loses the 0 is told before the node that gets it.
    for (const { id, life, number } of changed.sort((one, other) => other.number - one.number)) {
      this.#reported.set(life, number);
      control.tellApp(id, life.incarnation, { kind: 'instance', number });
    }
  }
}

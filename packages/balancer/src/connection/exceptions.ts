import { channel } from 'node:diagnostics_channel';
import type { EventEmitter } from 'node:events';

// An exception in the code of one connection or request ends only that one. Any other ends the process, whose state is then unknown.

/** Gets each exception that has ended a connection or a request. The balancer logs and counts them. */
export const exceptions = channel('limpet.balancer.exception');

interface Destroyable {
  destroy(): unknown;
}

/** Calls `act`, and destroys `owner` if it throws. For timers and other callbacks that are no events of the owner. */
export function runGuarded(owner: Destroyable, act: () => void): void {
  try {
    act();
  } catch (error) {
    endAfter(error, owner);
  }
}

/** Destroys `owner` if a listener of the emitter throws, including the listeners of Node and of libraries. */
export function guardEvents(emitter: EventEmitter, owner: Destroyable): void {
  const { emit } = Object.getPrototypeOf(emitter) as EventEmitter;
  const emitGuarded: typeof emit = (...event) => {
    try {
      return emit.apply(emitter, event);
    } catch (error) {
      endAfter(error, owner);
      return true;
    }
  };
  emitter.emit = emitGuarded;
}

export function endAfter(error: unknown, owner: Destroyable): void {
  exceptions.publish(error);
  owner.destroy();
}

/**
 * What test runners do to the built-in classes. Fake timers replace `Date` with a subclass. Jest runs each test file in a realm of its own,
 * with its own `Object`, `Map` and `Date`, while Node's modules go on making values of the main realm.
 */
import { types } from 'node:util';

/** The prototype of this realm's own Date, also if fake timers were on before this module was loaded. */
export const datePrototype: object = rootOf(Date.prototype);

function rootOf(prototype: object): object {
  const parent: object = Object.getPrototypeOf(prototype);
  return Object.getPrototypeOf(parent) === null ? prototype : rootOf(parent);
}

/** Whether fake timers have made the value. Those of Sinon name the real class as its `constructor`, and the others are still on. */
export const isFakeDate = (value: object, prototype: object): boolean =>
  types.isDate(value) && (prototype === Date.prototype || value.constructor === datePrototype.constructor);

const isMainRealm = types instanceof Object;

/** Gives a value that V8 has just deserialized the classes of this realm, in place, so that `instanceof` holds for all its parts. */
export function intoOwnRealm<Value>(value: Value): Value {
  if (isMainRealm) return value;
  // Iterating a Set also visits entries added meanwhile.
  const parts = new Set<unknown>([value]);
  for (const part of parts) {
    if (typeof part !== 'object' || part === null) continue;
    const type = Reflect.get(globalThis, Object.getPrototypeOf(part).constructor.name);
    Object.setPrototypeOf(part, types.isDate(part) ? datePrototype : type.prototype);
    for (const inner of partsOf(part)) parts.add(inner);
  }
  return value;
}

function partsOf(value: object): Iterable<unknown> {
  if (types.isMap(value)) return [...value.keys(), ...value.values()];
  if (types.isSet(value)) return value;
  return ArrayBuffer.isView(value) ? [value.buffer] : Object.values(value);
}

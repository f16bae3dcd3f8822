import { types } from 'node:util';
import { depthMax, inspectValue, isTooDeep, refusalOf, shapeOf } from './codec.ts';

/**
 * What a store that keeps JSON gives back for the value: undefined for one that JSON leaves out. Throws LIMPET_NOT_COPYABLE where
 * `JSON.stringify` throws, as for a cycle.
 */
export function asJson(attribute: string, value: unknown): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value;
  // JSON has no -0, which the sum turns into 0.
  if (Number.isFinite(value)) return (value as number) + 0;
  return (JSON.parse(stringifyAs(attribute, value)) as Record<string, unknown>)[attribute];
}

/** The text of what `asJson` returns for an object, or undefined if JSON leaves it out. Throws as `asJson` does. */
export const jsonTextOf = (attribute: string, value: object): string | undefined =>
  stringifyAs(attribute, value).slice(`{${JSON.stringify(attribute)}:`.length, -1) || undefined;

function stringifyAs(attribute: string, value: unknown): string {
  try {
    // In an object, because `toJSON` is passed the name of its property.
    return JSON.stringify({ [attribute]: value });
  } catch (cause) {
    // JSON runs out of stack some thousand levels down.
    const found = cause instanceof RangeError ? inspectValue(attribute, value) : 0;
    if (isTooDeep(found)) throw refusalOf(attribute, found);
    const why = cause instanceof Error ? cause.message.split('\n', 1)[0] : 'it throws';
    throw refusalOf(attribute, { path: attribute, what: `a value without JSON (${why})` }, cause);
  }
}

/**
 * The value with each part that the codec would refuse replaced by its JSON: a class instance, a Proxy, a function. The parts around it
 * keep their types, such as Date and Map.
 */
export function asCopyable(attribute: string, value: unknown): unknown {
  const isCopyable = typeof inspectValue(attribute, value, true) === 'number';
  return isCopyable ? value : new Converter(attribute).convert(attribute, value, 1);
}

class Converter {
  readonly #attribute: string;
  /** Keeps cycles and shared references. */
  readonly #copies = new Map<object, unknown>();

  constructor(attribute: string) {
    this.#attribute = attribute;
  }

  convert(key: string, value: unknown, depth: number): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return this.#json(key, value);
    // The codec refuses what is nested deeper, and names its path.
    if (typeof value !== 'object' || value === null || depth > depthMax) return value;
    if (this.#copies.has(value)) return this.#copies.get(value);
    const shape = types.isProxy(value) ? 'foreign' : shapeOf(value);
    if (shape === 'leaf') return value;
    if (shape === 'foreign' || typeof Reflect.get(value, 'toJSON') === 'function') return this.#json(key, value);
    const part = (name: string, inner: unknown): unknown => this.convert(name, inner, depth + 1);
    if (shape === 'map') {
      const map = this.#keep(value, new Map());
      for (const [name, inner] of value as Map<unknown, unknown>) map.set(part('', name), part('', inner));
      return map;
    }
    if (shape === 'set') {
      const set = this.#keep(value, new Set());
      for (const inner of value as Set<unknown>) set.add(part('', inner));
      return set;
    }
    const isArray = shape === 'array';
    const copy = this.#keep(value, isArray ? new Array((value as unknown[]).length) : {});
    for (const [name, inner] of Object.entries(value)) {
      const converted = part(name, inner);
      const isLeftOut = converted === undefined && inner !== undefined;
      if (isLeftOut && !(isArray && /^\d+$/.test(name))) continue;
      // Defined, not assigned: a key named `__proto__` must not become the prototype.
      const shown = { value: isLeftOut ? null : converted, writable: true, enumerable: true, configurable: true };
      Object.defineProperty(copy, name, shown);
    }
    return copy;
  }

  #keep<Copy>(original: object, copy: Copy): Copy {
    this.#copies.set(original, copy);
    return copy;
  }

  #json(key: string, value: unknown): unknown {
    const toJson: unknown = Reflect.get(Object(value), 'toJSON');
    return asJson(this.#attribute, typeof toJson === 'function' ? { toJSON: () => toJson.call(value, key) } : value);
  }
}

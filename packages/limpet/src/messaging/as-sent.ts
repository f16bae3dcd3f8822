/**
 * Prepares a value for another node: calls `toJSON` and drops functions, as for a browser. Dates, maps, sets, errors, regular expressions
 * and binary data stay unchanged for `fetchSockets` and similar calls, because V8 can serialize them.
 */
export const asSent = (value: unknown): unknown => copy(value, new Map());

/** `known` maps objects to their copies, to handle cycles. */
function copy(value: unknown, known: Map<object, unknown>): unknown {
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  if (typeof value !== 'object' || value === null || isKept(value)) return value;
  if (known.has(value)) return known.get(value);
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (typeof toJSON === 'function') {
    const told: unknown = Reflect.apply(toJSON, value, ['']);
    if (typeof told === 'object' && told !== null && !isKept(told)) return copyParts(told, known, value);
    known.set(value, told);
    return told;
  }
  return copyParts(value, known);
}

function copyParts(value: object, known: Map<object, unknown>, origin = value): unknown {
  const made: object = Array.isArray(value) ? [] : {};
  known.set(value, made);
  known.set(origin, made);
  for (const [name, one] of Object.entries(value)) Reflect.set(made, name, copy(one, known));
  return made;
}

const isKept = (value: object): boolean =>
  value instanceof Date ||
  value instanceof Map ||
  value instanceof Set ||
  value instanceof Error ||
  value instanceof RegExp ||
  value instanceof ArrayBuffer ||
  ArrayBuffer.isView(value);

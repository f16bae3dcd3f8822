/**
 * What another node is to get of a value: `toJSON` is called, as for a browser, and functions are left out. What V8's own format knows
 * stays as it is, for `fetchSockets` and its like: dates, maps, sets, errors, patterns and binary data.
 */
export const asSent = (value: unknown): unknown => copy(value, new Map());

/** `known`: what has been copied, for values that contain each other. */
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

/** Reads the next value of a message. */
type ReadValue = (depth: number) => unknown;

/** A known object layout: its property names in order, and a function that builds it from their values. */
interface MessageShape {
  readonly names: readonly string[];
  /** `brief` reads a short-lived value, whose bytes may go into pooled memory. */
  make(read: ReadValue, depth: number, brief: ReadValue): object;
}

const shape = (names: string, make: MessageShape['make']): MessageShape => ({ names: names.split(' '), make });

/**
 * Objects that are encoded as an index and their values, because property names would take most of the time at both ends. Each is built by
 * a literal, so that V8 uses one hidden class per shape. At most 256; other objects are spelled out.
 */
export const shapes: readonly MessageShape[] = [
  shape('term number', (r, d) => ({ term: r(d), number: r(d) })),
  shape('version view by', (r, d) => ({ version: r(d), view: r(d), by: r(d) })),
  shape('set remove', (r, d) => ({ set: r(d), remove: r(d) })),
  shape('createdAt expiresAt', (r, d) => ({ createdAt: r(d), expiresAt: r(d) })),
  shape('kind id view version', (r, d) => ({ kind: r(d), id: r(d), view: r(d), version: r(d) })),
  shape('kind id view', (r, d) => ({ kind: r(d), id: r(d), view: r(d) })),
  shape('kind id view previous mark buried commit keptFrom', (r, d) => ({
    kind: r(d),
    id: r(d),
    view: r(d),
    previous: r(d),
    mark: r(d),
    buried: r(d),
    commit: r(d),
    keptFrom: r(d),
  })),
  shape('request ordinal change destroy carries answer kept create bury at', (r, d, b) => ({
    request: r(d),
    ordinal: r(d),
    change: r(d),
    destroy: r(d),
    carries: r(d),
    answer: b(d),
    kept: r(d),
    create: r(d),
    bury: r(d),
    at: r(d),
  })),
  shape('id mark attributes deleted createdAt expiresAt touchedAt log kept', (r, d) => ({
    id: r(d),
    mark: r(d),
    attributes: r(d),
    deleted: r(d),
    createdAt: r(d),
    expiresAt: r(d),
    touchedAt: r(d),
    log: r(d),
    kept: r(d),
  })),
  shape('request state version commits answer at', (r, d, b) => ({
    request: r(d),
    state: r(d),
    version: r(d),
    commits: r(d),
    answer: b(d),
    at: r(d),
  })),
];

const byLength = new Map<number, number[]>();
for (const [code, { names }] of shapes.entries())
  byLength.set(names.length, [...(byLength.get(names.length) ?? []), code]);

/** The number of the shape with exactly these names in this order, -1 when there is none. */
export function codeOfShape(keys: readonly string[]): number {
  for (const code of byLength.get(keys.length) ?? [])
    if (shapes[code]?.names.every((name, at) => name === keys[at])) return code;
  return -1;
}

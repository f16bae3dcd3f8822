import type { Encoded, SessionId } from '@limpet/core';
import type { SessionHandle } from '../engine/engine.ts';
import type { CookieData } from './expiry.ts';
import type { SharedSession } from './shared-values.ts';
import type { Cell } from './values.ts';

/** What a session object was made from, or saved as last. A `set` of that object stores only the differences, so overlapping changes are both kept. */
export interface Base {
  readonly store: object;
  readonly id: SessionId;
  readonly sid: string;
  /** The version that was read; null if the base is not that of a read. */
  readonly mark: SessionHandle['mark'] | null;
  /** Null while the object has never been stored. */
  cells: ReadonlyMap<string, Cell> | null;
  cookie: CookieData | null;
  /** Keeps the shared objects known for as long as the app has the session object. */
  shared: SharedSession | undefined;
}

/** The differences between a session object and its base. */
export interface Differences {
  readonly changed: ReadonlyMap<string, Cell>;
  readonly removed: readonly string[];
  /** Some are changes inside of objects that other readers share. */
  readonly isInPlace: boolean;
  /** The write has failed: the next `set` of the object finds the same differences. */
  undo(): void;
}

/** Moves the base on to `cells` at once, so that a second `set` builds on the first even while that is under way. */
export function advanceBase(base: Base, cells: Map<string, Cell>, cookie: CookieData | null): Differences {
  const before = { cells: base.cells, cookie: base.cookie };
  const changed = new Map<string, Cell>();
  const removed: string[] = [];
  const overwritten: (readonly [Cell, Encoded])[] = [];
  for (const [name, cell] of cells) {
    const known = before.cells?.get(name);
    if (cell === known) continue;
    changed.set(name, cell);
    if (base.shared === undefined || known === undefined || known.value !== cell.value || cell.isConverted) continue;
    // The other readers have the same cell, and must not take this change for one of their own.
    overwritten.push([known, known.bytes]);
    known.bytes = cell.bytes;
    changed.set(name, known);
    cells.set(name, known);
  }
  for (const name of before.cells?.keys() ?? []) if (!cells.has(name)) removed.push(name);
  base.cells = cells;
  base.cookie = cookie;
  const undo = (): void => {
    Object.assign(base, before);
    for (const [cell, bytes] of overwritten) cell.bytes = bytes;
  };
  return { changed, removed, isInPlace: overwritten.length > 0, undo };
}

/** Returns its argument in place of a new object, so that a subclass adds its private fields to that. */
function given(target: object): object {
  return target;
}

/** Private fields, because the app cannot see them, and they are cheaper than properties that are not enumerable. */
class Marks extends (given as unknown as new (target: object) => object) {
  #read: Base | undefined;
  #base: Base | undefined;

  static of(target: unknown): Marks | undefined {
    return typeof target === 'object' && target !== null && #read in target ? target : undefined;
  }

  static add(target: unknown): Marks | undefined {
    const isObject = typeof target === 'object' && target !== null;
    return Marks.of(target) ?? (isObject && Object.isExtensible(target) ? new Marks(target) : undefined);
  }

  static get(target: unknown, which: 'read' | 'base'): Base | undefined {
    const marks = Marks.of(target);
    return marks && (which === 'read' ? marks.#read : marks.#base);
  }

  static set(target: unknown, which: 'read' | 'base', base: Base): void {
    const marks = Marks.add(target);
    if (marks === undefined) return;
    if (which === 'read') marks.#read = base;
    else marks.#base = base;
  }
}

/** `found` is the result of a `get`. It has no base of its own: if the app sets it, it replaces the session, as in a memory store. */
export const markRead = (found: unknown, base: Base): void => Marks.set(found, 'read', base);

export const readOf = (found: unknown): Base | undefined => Marks.get(found, 'read');

export const setBase = (session: unknown, base: Base): void => Marks.set(session, 'base', base);

export const baseOf = (session: unknown): Base | undefined => Marks.get(session, 'base');

/** A middleware has made its session object from the result of a `get`. */
export function inheritBase(found: unknown, session: object): void {
  const base = readOf(found);
  if (base !== undefined) setBase(session, base);
}

import { types } from 'node:util';
import { LimpetError } from '@limpet/core';
import { assertCopyable } from '../codec/codec.ts';
import { DeepCopy } from '../codec/deep-copy.ts';
import { assertAttributeFits } from '../codec/size-limits.ts';
import { type AttributeOwner, createAttributesFacade } from './facade.ts';
import type { SessionScope } from './session-scope.ts';
import type { SessionData } from './types.ts';

type DraftValue =
  | { readonly kind: 'written'; readonly value: unknown }
  | { readonly kind: 'removed' }
  | { readonly kind: 'copied'; readonly replica: DeepCopy };

/** Runs `change` on copies of the attributes, and applies them to the session only if it returns without throwing. */
export function updateSession<Result>(
  session: AttributeOwner,
  part: SessionScope,
  change: (session: Partial<SessionData>) => Result,
): Result {
  const draft = new Draft(session);
  try {
    const result = change(createAttributesFacade(draft, part));
    if (types.isPromise(result)) {
      result.catch(() => {});
      throw new LimpetError('LIMPET_UPDATE_ASYNC');
    }
    draft.adopt(part);
    return result;
  } finally {
    draft.close();
  }
}

/** Copies each attribute that `change` reads. The session is unchanged until `adopt`. */
class Draft implements AttributeOwner {
  readonly #session: AttributeOwner;
  readonly #own = new Map<string, DraftValue>();
  #isOver = false;

  constructor(session: AttributeOwner) {
    this.#session = session;
  }

  read(part: SessionScope, name: string): unknown {
    const own = this.#own.get(name);
    if (own !== undefined) return shownBy(own);
    const value = this.#session.read(part, name);
    if (typeof value !== 'object' || value === null) return value;
    const replica = new DeepCopy(name, value);
    this.#own.set(name, { kind: 'copied', replica });
    return replica.value;
  }

  has(part: SessionScope, name: string): boolean {
    const own = this.#own.get(name);
    return own === undefined ? this.#session.has(part, name) : own.kind !== 'removed';
  }

  list(part: SessionScope): string[] {
    const names = new Set([...this.#session.list(part), ...this.#own.keys()]);
    return [...names].filter((name) => this.has(part, name));
  }

  write(_part: SessionScope, name: string, value: unknown): void {
    // An async `change` has continued after `update` refused it.
    if (this.#isOver) throw new LimpetError('LIMPET_UPDATE_ASYNC');
    this.#own.set(name, { kind: 'written', value });
  }

  remove(_part: SessionScope, name: string): void {
    this.#own.set(name, { kind: 'removed' });
  }

  /** Later assignments throw. */
  close(): void {
    this.#isOver = true;
  }

  /** Applies all changes to the session, or none if one is refused. */
  adopt(part: SessionScope): void {
    for (const [name, own] of this.#own) {
      if (own.kind === 'removed') continue;
      const value = shownBy(own);
      assertAttributeFits(name, value, assertCopyable(name, value), part.touches.sizeLimits);
    }
    const undo: (() => void)[] = [];
    try {
      for (const [name, own] of this.#own) {
        if (own.kind === 'copied') continue;
        const [had, before] = [this.#session.has(part, name), this.#session.read(part, name)];
        if (own.kind === 'written') this.#session.write(part, name, own.value, alreadyFits);
        else this.#session.remove(part, name);
        undo.push(() =>
          had ? this.#session.write(part, name, before, alreadyFits) : this.#session.remove(part, name),
        );
      }
    } catch (error) {
      for (const step of undo.reverse()) step();
      throw error;
    }
    for (const [name, own] of this.#own) {
      if (own.kind !== 'copied') continue;
      const value = own.replica.giveBack();
      if (!own.replica.isSame(value)) this.#session.write(part, name, value, alreadyFits);
    }
  }
}

/** Passed as `mostBytes` for a value whose size has been checked. */
const alreadyFits = 0;

function shownBy(own: DraftValue): unknown {
  if (own.kind === 'removed') return undefined;
  return own.kind === 'written' ? own.value : own.replica.value;
}

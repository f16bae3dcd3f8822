import { types } from 'node:util';
import { LimpetError } from '@limpet/core';
import { assertAttributeFits, assertCopyable } from '../codec/codec.ts';
import { DeepCopy } from '../codec/deep-copy.ts';
import { type AttributeOwner, createAttributesFacade, type SessionScope } from './facade.ts';
import type { SessionData } from './types.ts';

type DraftValue =
  | { readonly kind: 'written'; readonly value: unknown }
  | { readonly kind: 'removed' }
  | { readonly kind: 'copied'; readonly replica: DeepCopy };

/** Runs `change` on copies of the attributes, and applies them to the session only if it returns without throwing. */
export function updateSession<Result>(
  session: AttributeOwner,
  scope: SessionScope,
  change: (session: Partial<SessionData>) => Result,
): Result {
  const draft = new Draft(session);
  try {
    const result = change(createAttributesFacade(draft, scope));
    if (types.isPromise(result)) {
      result.catch(() => {});
      throw new LimpetError('LIMPET_UPDATE_ASYNC');
    }
    draft.applyTo(scope);
    return result;
  } finally {
    draft.close();
  }
}

/** Copies each attribute that `change` reads. The session is unchanged until `applyTo`. */
class Draft implements AttributeOwner {
  readonly #session: AttributeOwner;
  readonly #own = new Map<string, DraftValue>();
  #isOver = false;

  constructor(session: AttributeOwner) {
    this.#session = session;
  }

  read(scope: SessionScope, name: string): unknown {
    const own = this.#own.get(name);
    if (own !== undefined) return shownBy(own);
    const value = this.#session.read(scope, name);
    if (typeof value !== 'object' || value === null) return value;
    const replica = new DeepCopy(name, value);
    this.#own.set(name, { kind: 'copied', replica });
    return replica.value;
  }

  has(scope: SessionScope, name: string): boolean {
    const own = this.#own.get(name);
    return own === undefined ? this.#session.has(scope, name) : own.kind !== 'removed';
  }

  list(scope: SessionScope): string[] {
    const names = new Set([...this.#session.list(scope), ...this.#own.keys()]);
    return [...names].filter((name) => this.has(scope, name));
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
  applyTo(scope: SessionScope): void {
    for (const [name, own] of this.#own) {
      if (own.kind === 'removed') continue;
      const value = shownBy(own);
      assertAttributeFits(name, value, assertCopyable(name, value), scope.accesses.sizeLimits);
    }
    const undo: (() => void)[] = [];
    try {
      for (const [name, own] of this.#own) {
        if (own.kind === 'copied') continue;
        const [had, before] = [this.#session.has(scope, name), this.#session.read(scope, name)];
        if (own.kind === 'written') this.#session.write(scope, name, own.value, alreadyFits);
        else this.#session.remove(scope, name);
        undo.push(() =>
          had ? this.#session.write(scope, name, before, alreadyFits) : this.#session.remove(scope, name),
        );
      }
    } catch (error) {
      for (const step of undo.reverse()) step();
      throw error;
    }
    for (const [name, own] of this.#own) {
      if (own.kind !== 'copied') continue;
      const value = own.replica.giveBack();
      if (!own.replica.isSame(value)) this.#session.write(scope, name, value, alreadyFits);
    }
  }
}

/** Passed as `mostBytes` for a value whose size has been checked. */
const alreadyFits = 0;

function shownBy(own: DraftValue): unknown {
  if (own.kind === 'removed') return undefined;
  return own.kind === 'written' ? own.value : own.replica.value;
}

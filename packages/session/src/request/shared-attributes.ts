import {
  type CarriedRequest,
  type Change,
  type Encoded,
  type IdempotencyDigests,
  idleTimeoutAttribute,
  type RequestId,
  sessionLimitsDefault,
} from '@limpet/core';
import {
  assertAttributeFits,
  assertSessionFits,
  canonicalize,
  encodeChecked,
  type SizeLimits,
  watchSize,
} from '../codec/codec.ts';
import { isSameValue } from '../codec/same-value.ts';
import { isObject } from '../codec/tree.ts';
import type { SessionHandle } from '../engine/engine.ts';
import { AttributeSlot } from './attribute-slot.ts';
import {
  idleTimeoutAfterChange,
  schemaAfterChange,
  schemaAttribute,
  type WantedIdleTimeout,
  warnOfCappedTimeout,
} from './hidden-attributes.ts';

/** What the app has configured for the sessions of a request. */
export interface SessionSettings {
  readonly sizeLimits?: SizeLimits | undefined;
  /** The idle timeout that the app currently asks for, or null. */
  readonly wantedLife?: () => WantedIdleTimeout | null;
}

/** How a request has used one attribute. */
export interface AttributeAccess {
  readonly name: string;
  /** Written or deleted, and not committed yet. */
  isWritten: boolean;
  /** The request has a reference to the object in it and may change it at any time, unnoticed. */
  isReferenced: boolean;
  /** Another request has committed it, perhaps with an unfinished change of this one. */
  isCarried: boolean;
  /** The request may have changed it, and the change was dropped because the value cannot be encoded. */
  isDropped: boolean;
}

/** What one request has done to one session's attributes. */
export class AccessTracker {
  readonly request: RequestId;
  readonly keyed: IdempotencyDigests | null;
  readonly sizeLimits: SizeLimits;
  /** Read, written, deleted or listed: what a commit of this request may contain. */
  readonly seen = new Map<string, AttributeAccess>();
  hasWritten = false;
  /** Something was touched since the last commit point. */
  isFresh = false;
  /** The request has made, or may have read, a change that the session log refused. It cannot commit any more. */
  isAborted = false;
  readonly #hooks: SessionSettings;

  constructor(request: RequestId, keyed: IdempotencyDigests | null, hooks: SessionSettings) {
    this.request = request;
    this.keyed = keyed;
    this.sizeLimits = hooks.sizeLimits ?? sessionLimitsDefault;
    this.#hooks = hooks;
  }

  /** The idle timeout that the app currently asks for, or null. */
  wantedLife(): WantedIdleTimeout | null {
    return this.#hooks.wantedLife?.() ?? null;
  }

  recordUse(name: string): AttributeAccess {
    this.isFresh = true;
    let use = this.seen.get(name);
    if (use === undefined) {
      use = { name, isWritten: false, isReferenced: false, isCarried: false, isDropped: false };
      this.seen.set(name, use);
    }
    return use;
  }

  recordWrite(name: string): AttributeAccess {
    const use = this.recordUse(name);
    use.isWritten = true;
    use.isDropped = false;
    this.hasWritten = true;
    return use;
  }

  /** The request has made a commit of its own. */
  recordCommit(): void {
    for (const use of this.seen.values()) use.isCarried = false;
  }

  some(test: (use: AttributeAccess) => boolean): boolean {
    for (const use of this.seen.values()) if (test(use)) return true;
    return false;
  }

  get isCarried(): boolean {
    return this.some((use) => use.isCarried);
  }
}

/** Whether the request may have an uncommitted change in the attribute. */
export const mayHaveChanged = (use: AttributeAccess | undefined): boolean =>
  use !== undefined && (use.isWritten || use.isReferenced);

/** What a commit of one request contains. */
export interface CollectedChanges {
  readonly change: Change;
  readonly carries: readonly CarriedRequest[];
}

export const noChange: CollectedChanges = { change: { set: new Map(), remove: [] }, carries: [] };

export const isEmpty = ({ set, remove }: Change): boolean => set.size === 0 && remove.length === 0;

/**
 * The decoded values of one session, shared by its running requests. Each sees the others' changes at once, but no response shows a change
 * before it is committed. Kept in `handle.live` only while a request runs, so an idle session costs only its encoded bytes,
 * and for a while its originals.
 */
export class SharedAttributes {
  readonly #handle: SessionHandle;
  readonly #slots = new Map<string, AttributeSlot>();
  /** One entry for each request id: a retry replaces the earlier attempt. Rarely more than a few. */
  #running: AccessTracker[] = [];

  private constructor(handle: SessionHandle) {
    this.#handle = handle;
  }

  /** Returns the session's single instance, creating it if needed. */
  static of(handle: SessionHandle): SharedAttributes {
    if (handle.live instanceof SharedAttributes) return handle.live;
    const live = new SharedAttributes(handle);
    handle.live = live;
    return live;
  }

  join(accesses: AccessTracker): void {
    const at = this.#running.findIndex(({ request }) => request === accesses.request);
    if (at === -1) this.#running.push(accesses);
    else this.#running[at] = accesses;
  }

  leave(accesses: AccessTracker): void {
    watchSize(this.#handle, accesses.sizeLimits);
    warnOfCappedTimeout(this.#handle);
    // It may have changed a shared object after its commit was refused.
    if (accesses.isAborted) this.abort(accesses);
    this.#running = this.#running.filter((other) => other !== accesses);
    if (this.#running.length === 0 && this.#handle.live === this) this.#handle.live = null;
  }

  get(accesses: AccessTracker, name: string): unknown {
    const use = accesses.recordUse(name);
    const slot = this.#current(name);
    if (slot === undefined || !slot.isPresent) return undefined;
    if (isObject(slot.value)) use.isReferenced = true;
    return slot.value;
  }

  has(accesses: AccessTracker, name: string): boolean {
    accesses.recordUse(name);
    return this.#current(name)?.isPresent ?? false;
  }

  /**
   * `mostBytes` is an upper bound of the value's encoded size. Throws LIMPET_SESSION_TOO_LARGE, and keeps the old value, if the value alone
   * exceeds the limit. Growth in place and the session's total size are checked at the commit.
   */
  set(accesses: AccessTracker, name: string, value: unknown, mostBytes: number): void {
    assertAttributeFits(name, value, mostBytes, accesses.sizeLimits);
    const use = accesses.recordWrite(name);
    if (isObject(value)) use.isReferenced = true;
    const slot = this.#current(name);
    if (slot === undefined) this.#slots.set(name, new AttributeSlot(value));
    else slot.assign(value, true);
  }

  delete(accesses: AccessTracker, name: string): void {
    const slot = this.#current(name);
    if (!slot?.isPresent) {
      accesses.recordUse(name);
      return;
    }
    accesses.recordWrite(name);
    slot.assign(undefined, false);
  }

  /** Listing counts as a read of every attribute, including those with an uncommitted deletion. */
  list(accesses: AccessTracker): string[] {
    const names = this.#allNames();
    for (const name of names) accesses.recordUse(name);
    accesses.isFresh = true;
    return names.filter((name) => this.#slots.get(name)?.isPresent ?? true);
  }

  /** Whether a running request has read or changed the attribute. The worker's copy of Limpet calls it, so its name is fixed. */
  isInUse(name: string): boolean {
    return this.#running.some(({ seen }) => seen.has(name));
  }

  /** Attributes set to undefined do not count. */
  isEmpty(): boolean {
    for (const name of this.#allNames()) {
      const slot = this.#slots.get(name);
      if (slot === undefined || (slot.isPresent && slot.value !== undefined)) return false;
    }
    return true;
  }

  /**
   * Collects the attributes that this request has used and that differ from their committed values, whichever request changed them. Throws
   * LIMPET_SESSION_TOO_LARGE, so either all of the changes are saved or none.
   */
  collect(accesses: AccessTracker): CollectedChanges {
    const set = new Map<string, Encoded>();
    const remove: string[] = [];
    for (const name of accesses.seen.keys()) this.#compare(name, set, remove);
    const schema = schemaAfterChange(this.#handle);
    const isRaised = schema !== undefined && schema !== this.#handle.attributes.get(schemaAttribute);
    if (isRaised && (set.size > 0 || remove.length > 0)) set.set(schemaAttribute, schema);
    const wanted = accesses.wantedLife();
    const life = idleTimeoutAfterChange(this.#handle, wanted);
    if (life !== undefined && (wanted?.isOwn || set.size > 0 || remove.length > 0)) set.set(idleTimeoutAttribute, life);
    return this.#collected(accesses, { set, remove });
  }

  /** Collects every attribute, for the first commit under a new id. */
  collectAll(accesses: AccessTracker): CollectedChanges {
    const set = new Map<string, Encoded>();
    for (const name of this.list(accesses)) {
      const slot = this.#slots.get(name);
      const committed = this.#handle.attributes.get(name);
      if (slot === undefined && committed !== undefined) set.set(name, committed);
      else if (slot !== undefined)
        set.set(
          name,
          this.#encodeChange(name, slot) ?? slot.committed ?? canonicalize(encodeChecked(name, slot.value)),
        );
    }
    const schema = schemaAfterChange(this.#handle);
    if (schema !== undefined) set.set(schemaAttribute, schema);
    const life =
      idleTimeoutAfterChange(this.#handle, accesses.wantedLife()) ?? this.#handle.attributes.get(idleTimeoutAttribute);
    if (life !== undefined) set.set(idleTimeoutAttribute, life);
    return this.#collected(accesses, { set, remove: [] });
  }

  /** Marks the collected values as committed. */
  markCommitted({ change, carries }: CollectedChanges): void {
    for (const [name, bytes] of change.set) {
      this.#markCommitted(name, carries);
      this.#slots.get(name)?.markCommitted(bytes);
    }
    for (const name of change.remove) {
      this.#markCommitted(name, carries);
      this.#slots.delete(name);
    }
  }

  #markCommitted(name: string, carries: readonly CarriedRequest[]): void {
    for (const { request, seen } of this.#running) {
      const use = seen.get(name);
      if (use === undefined) continue;
      if (mayHaveChanged(use) && carries.some((carried) => carried.request === request)) use.isCarried = true;
      use.isWritten = false;
    }
  }

  /**
   * Takes over the decoded values after `renew`. Objects that another request on the old id refers to are left out: that request's changes
   * are refused, and must not reach the new session through the reference.
   */
  inheritFrom(former: SharedAttributes): void {
    const others = former.#running;
    for (const [name, slot] of former.#slots) {
      if (slot.isPresent && !others.some(({ seen }) => seen.get(name)?.isReferenced))
        this.#slots.set(name, slot.copy());
    }
  }

  /**
   * Throws LIMPET_NOT_COPYABLE, and drops the change, if an object that this request refers to can no longer be serialized. It does not
   * encode, so the commit may still refuse the few values that only V8 detects.
   */
  assertCopyable(accesses: AccessTracker): void {
    for (const { name, isReferenced } of accesses.seen.values()) {
      const slot = isReferenced ? this.#slots.get(name) : undefined;
      if (!slot?.isPresent) continue;
      try {
        slot.assertCopyable(name);
      } catch (error) {
        this.#dropUncopyable(name);
        throw error;
      }
    }
  }

  /** Whichever request finds the invalid value, the one that has put it there must not report success. */
  #dropUncopyable(name: string): void {
    this.#slots.delete(name);
    for (const { seen } of this.#running) {
      const use = seen.get(name);
      if (use !== undefined && mayHaveChanged(use)) use.isDropped = true;
    }
  }

  /** Whether an attribute that this request has written or refers to differs from its committed value. */
  hasUncommitted(accesses: AccessTracker): boolean {
    return accesses.some((use) => mayHaveChanged(use) && this.#isUncommitted(use.name));
  }

  /**
   * Undoes the request's changes without disturbing another. An attribute that another running request has used stays changed, because that
   * request must commit the value that it saw. Returns the names of those that may still hold a change.
   */
  rollback(accesses: AccessTracker): readonly string[] {
    const left = new Set<string>();
    for (const [name, use] of accesses.seen) {
      use.isDropped = false;
      if (use.isCarried) left.add(name);
      if (!mayHaveChanged(use)) continue;
      if (this.#isUsedByAnother(accesses, name)) {
        if (this.#isUncommitted(name)) left.add(name);
        continue;
      }
      this.#slots.delete(name);
      use.isWritten = false;
      use.isReferenced = false;
    }
    return [...left];
  }

  /**
   * Undoes all the request's changes, because the session log has refused them. Unlike `rollback`, it also aborts the running requests
   * that have used one of them, because their responses and changes may depend on it.
   */
  abort(first: AccessTracker): void {
    const aborted = new Set([first]);
    for (const accesses of aborted) {
      accesses.isAborted = true;
      for (const [name, use] of accesses.seen) {
        if (!mayHaveChanged(use)) continue;
        const others = this.#running.filter((other) => other !== accesses && other.seen.has(name));
        use.isWritten = false;
        if (others.length > 0 && !this.#differs(name)) continue;
        use.isReferenced = false;
        this.#slots.delete(name);
        for (const other of others) aborted.add(other);
      }
    }
  }

  /** `#isUncommitted` without throwing: a value that cannot be encoded is not the committed one. */
  #differs(name: string): boolean {
    try {
      return this.#isUncommitted(name);
    } catch {
      return true;
    }
  }

  #allNames(): string[] {
    const names = [...this.#handle.attributes.keys()].filter(
      (name) => name !== schemaAttribute && name !== idleTimeoutAttribute,
    );
    for (const name of this.#slots.keys()) if (!this.#handle.attributes.has(name)) names.push(name);
    return names;
  }

  #current(name: string): AttributeSlot | undefined {
    const committed = this.#handle.attributes.get(name);
    const slot = this.#slots.get(name);
    if (
      slot !== undefined &&
      (slot.committed === committed || this.#handle.deleted || this.#keepsSlot(name, slot, committed))
    )
      return slot;
    if (committed === undefined) {
      this.#slots.delete(name);
      return undefined;
    }
    const fresh = AttributeSlot.decode(committed);
    this.#slots.set(name, fresh);
    return fresh;
  }

  /**
   * Whether to keep the slot after the committed value was replaced from outside, as by a repository reload. Uncommitted changes are kept.
   */
  #keepsSlot(name: string, slot: AttributeSlot, committed: Encoded | undefined): boolean {
    if (committed !== undefined && slot.committed !== undefined && isSameValue(slot.committed, committed)) {
      slot.committed = committed;
      return true;
    }
    const isUncommitted = slot.isDirty || (isObject(slot.value) && this.#encodeChange(name, slot) !== null);
    if (isUncommitted) slot.rebase(committed);
    return isUncommitted;
  }

  #compare(name: string, set: Map<string, Encoded>, remove: string[]): void {
    const slot = this.#current(name);
    if (slot === undefined) return;
    const committed = this.#handle.attributes.get(name);
    if (!slot.isPresent) {
      if (committed === undefined) this.#slots.delete(name);
      else remove.push(name);
      return;
    }
    if (!slot.isDirty && !isObject(slot.value)) return;
    const bytes = this.#encodeChange(name, slot);
    if (bytes !== null) set.set(name, bytes);
  }

  /**
   * As the slot's `encodeChange`. A value that cannot be serialized is reset to the committed one, so that it throws only once.
   */
  #encodeChange(name: string, slot: AttributeSlot): Encoded | null {
    try {
      return slot.encodeChange(name);
    } catch (error) {
      this.#dropUncopyable(name);
      throw error;
    }
  }

  #isUncommitted(name: string): boolean {
    const slot = this.#slots.get(name);
    if (slot === undefined) return false;
    if (!slot.isPresent) return this.#handle.attributes.has(name);
    return (slot.isDirty || isObject(slot.value)) && this.#encodeChange(name, slot) !== null;
  }

  #collected(accesses: AccessTracker, change: Change): CollectedChanges {
    assertSessionFits(this.#handle, change, accesses.sizeLimits);
    return { change, carries: this.#unfinished(accesses, change) };
  }

  #unfinished(accesses: AccessTracker, { set, remove }: Change): CarriedRequest[] {
    const found: CarriedRequest[] = [];
    for (const other of this.#running) {
      if (other.request === accesses.request) continue;
      if ([...set.keys(), ...remove].some((name) => mayHaveChanged(other.seen.get(name))))
        found.push({ request: other.request, keyed: other.keyed });
    }
    return found;
  }

  #isUsedByAnother(accesses: AccessTracker, name: string): boolean {
    return this.#running.some((other) => other !== accesses && other.seen.has(name));
  }
}

import { randomBytes } from 'node:crypto';
import { LimpetError, parseRequestId, type RequestId, type SessionId, sipKey } from '@limpet/core';
import { createMemoryEngine, type MemoryEngine } from '../engine/memory-engine.ts';
import { type Peers, type Runtime, runtimeSymbol } from './context.ts';
import { contract, loadedFrom, version } from './version.ts';

/** Session timeouts outside a cluster. */
const idleMsDefault = 30 * 60_000;
const absoluteMsDefault = 12 * 60 * 60_000;
export const cookieNameDefault = 'JSESSIONID';

let checked: Runtime | null = null;
let alone: MemoryEngine | null = null;

/** The worker's runtime, or null outside a worker. Throws LIMPET_TWO_COPIES if its version differs from this copy's. */
export function currentRuntime(): Runtime | null {
  const runtime = (globalThis as { [runtimeSymbol]?: Runtime })[runtimeSymbol];
  if (runtime === undefined) return null;
  if (runtime === checked) return runtime;
  if (runtime.contract !== contract || runtime.version !== version) {
    throw new LimpetError('LIMPET_TWO_COPIES', {
      runtime: `${runtime.version} (${runtime.path})`,
      app: `${version} (${loadedFrom})`,
    });
  }
  checked = runtime;
  return runtime;
}

/** The cookie that the balancer finds sessions by. */
export const cookieName = (): string => currentRuntime()?.cookieName ?? cookieNameDefault;

/** The engine of an app without a cluster: this process's memory, with a random signing key. */
export function standaloneEngine(): MemoryEngine {
  alone ??= createMemoryEngine({
    macKeys: [sipKey(randomBytes(16))],
    idleMs: idleMsDefault,
    absoluteMs: absoluteMsDefault,
  });
  return alone;
}

/** The other nodes' apps, null without a cluster. */
export const peersNow = (): Peers | null => currentRuntime()?.peers ?? null;

/** The sessions that this process serves. */
export const heldIds = (): Iterable<SessionId> => currentRuntime()?.ids() ?? alone?.ids() ?? [];

/** For work that has no request id from a balancer. */
export function randomRequestId(): RequestId {
  const id = parseRequestId(randomBytes(16).toString('hex'));
  if (id === null) throw new Error('broken invariant: 16 random bytes are a request id');
  return id;
}

import {
  attributeBytes,
  bytesAdded,
  type Change,
  LimpetError,
  type SessionId,
  type SessionLimits,
  shortHash,
} from '@limpet/core';
import type { SessionHandle } from '../engine/engine.ts';
import { encode } from './codec.ts';

export type SizeLimits = Pick<SessionLimits, 'warnBytes' | 'bytesMax'>;

/** How many sessions are remembered as already warned about. An evicted one causes another warning. */
const reportedMax = 10_000;
const warned = new Set<SessionId>();

const format = (bytes: number): string => bytes.toLocaleString('en');

/**
 * Throws LIMPET_SESSION_TOO_LARGE if this attribute alone exceeds the limit. The value is encoded only if `mostBytes`, the upper bound from
 * `assertCopyable`, exceeds it.
 */
export function assertAttributeFits(name: string, value: unknown, mostBytes: number, { bytesMax }: SizeLimits): void {
  if (name.length + mostBytes <= bytesMax) return;
  const bytes = attributeBytes(name, encode(name, value));
  if (bytes > bytesMax) throw tooLarge(bytes, [name, bytes], bytesMax);
}

/**
 * Throws LIMPET_SESSION_TOO_LARGE if `change` would grow the session beyond the limit. A session that already exceeds a lowered limit may
 * still shrink.
 */
export function assertSessionFits(
  held: Pick<SessionHandle, 'attributes' | 'bytes'>,
  change: Change,
  limits: SizeLimits,
): void {
  const added = bytesAdded(held.attributes, change);
  const bytes = held.bytes + added;
  if (added <= 0 || bytes <= limits.bytesMax) return;
  throw tooLarge(bytes, heaviestOf(change.set), limits.bytesMax);
}

const tooLarge = (bytes: number, [name, heaviest]: readonly [string, number], bytesMax: number): LimpetError =>
  new LimpetError('LIMPET_SESSION_TOO_LARGE', { bytes, name, heaviest, max: bytesMax });

function heaviestOf(attributes: SessionHandle['attributes']): readonly [name: string, bytes: number] {
  let heaviest: readonly [string, number] = ['', 0];
  for (const [name, value] of attributes) {
    const bytes = attributeBytes(name, value);
    if (bytes > heaviest[1]) heaviest = [name, bytes];
  }
  return heaviest;
}

/** Called at the end of a request. Warns once about each large session, naming its largest attribute. */
export function watchSize({ id, bytes, attributes }: SessionHandle, { warnBytes }: SizeLimits): void {
  if (bytes <= warnBytes || warned.has(id)) return;
  warned.add(id);
  for (const oldest of warned) {
    if (warned.size <= reportedMax) break;
    warned.delete(oldest);
  }
  const [name, heaviest] = heaviestOf(attributes);
  process.emitWarning(
    `session ${shortHash(id)} has ${format(bytes)} bytes, more than ${format(warnBytes)}: ` +
      `its heaviest attribute is "${name}" with ${format(heaviest)}; every change of it travels whole`,
    { code: 'LIMPET_SESSION_LARGE' },
  );
}

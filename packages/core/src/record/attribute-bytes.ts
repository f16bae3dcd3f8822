import type { Change, Encoded } from '../protocol/messages.ts';

/** The size of an attribute, as all session limits count it. */
export const attributeBytes = (name: string, value: Encoded): number => name.length + value.length;

export function bytesOfAll(attributes: Iterable<readonly [string, Encoded]>): number {
  let bytes = 0;
  for (const [name, value] of attributes) bytes += attributeBytes(name, value);
  return bytes;
}

/** Negative if the change shrinks the session. */
export function bytesAdded(attributes: ReadonlyMap<string, Encoded>, { set, remove }: Change): number {
  let bytes = 0;
  for (const name of remove) bytes -= bytesAt(attributes, name);
  for (const [name, value] of set) bytes += attributeBytes(name, value) - bytesAt(attributes, name);
  return bytes;
}

function bytesAt(attributes: ReadonlyMap<string, Encoded>, name: string): number {
  const value = attributes.get(name);
  return value === undefined ? 0 : attributeBytes(name, value);
}

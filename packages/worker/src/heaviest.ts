import { setImmediate as turn } from 'node:timers/promises';
import { attributeBytes, type HeavySession, type WorkingRecord } from '@limpet/core';

/** Records looked at in one turn of the loop: a fraction of a millisecond. */
const slice = 5_000;
const attributesMax = 5;

/** The heaviest sessions among `records`, the heaviest first, without standing in the way of requests. */
export async function findHeaviest(records: Iterable<WorkingRecord>, count: number): Promise<readonly HeavySession[]> {
  const found: WorkingRecord[] = [];
  let looked = 0;
  for (const record of records) {
    looked += 1;
    if (looked % slice === 0) await turn();
    if (found.length === count && record.bytes <= (found.at(-1)?.bytes ?? 0)) continue;
    const place = found.findIndex(({ bytes }) => bytes < record.bytes);
    found.splice(place === -1 ? found.length : place, 0, record);
    found.length = Math.min(found.length, count);
  }
  return found.map((record) => describeSession(record, attributesMax)).sort((a, b) => b.bytes - a.bytes);
}

/** Names and sizes, never values. */
export function describeSession(record: WorkingRecord, attributesMax: number): HeavySession {
  const attributes = [...record.attributes].map(([name, value]) => [name, attributeBytes(name, value)] as const);
  attributes.sort(([, a], [, b]) => b - a);
  return {
    id: record.id,
    bytes: record.bytes,
    attributes: attributes.slice(0, attributesMax),
    attributeCount: attributes.length,
  };
}

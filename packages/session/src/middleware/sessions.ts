import { type Encoded, LimpetError } from '@limpet/core';
import { decode, encode, isSameEncoding } from '../codec/codec.ts';
import { assignError } from '../engine/request-errors.ts';
import { currentRuntime, standaloneEngine } from '../runtime/standalone.ts';
import { warnUncaught } from './refusal.ts';

/** What names a user in an index: compared by value and type, so `7` is not `'7'`. */
export type IndexValue = string | number | bigint;

let indexed: string | null = null;

/** `session({ index })`: one for the whole app. */
export function indexBy(attribute: string): void {
  if (indexed !== null && indexed !== attribute)
    throw new LimpetError('LIMPET_SESSION_OPTION', { problems: `index: is ${indexed} already, and there is one only` });
  indexed = attribute;
}

/**
 * Whether an encoded value is this one. V8 holds, and encodes, a string cut out of one with other letters with two bytes for each
 * of its own, so equal strings may come as two different byte sequences.
 */
export function matcherOf(value: Encoded): (own: Encoded) => boolean {
  const text = decode(value);
  if (typeof text !== 'string') return (own) => isSameEncoding(own, value);
  const narrow = Buffer.from(text, 'latin1').toString('latin1');
  const usual = narrow === text ? encode('', narrow) : value;
  // Two bytes each, behind a header, a tag, the length and what aligns them.
  const wideMin = 2 * text.length + 4;
  return (own) => {
    if (isSameEncoding(own, usual)) return true;
    return own.byteLength >= wideMin && own.byteLength <= wideMin + 4 && decode(own) === text;
  };
}

/** The sessions of the whole cluster. */
export const sessions = {
  /**
   * Log out everywhere: ends every session whose attribute named by `session({ index })` is `value`, on all nodes, also that of
   * the request that calls it. Resolves with their number when each that was acknowledged before the call is gone for
   * good, whichever node dies. A log-in that is answered later may stay.
   * Rejects with LIMPET_DEADLINE when it could not be had in time: then repeat it.
   */
  async destroyAll(value: IndexValue): Promise<number> {
    if (indexed === null)
      throw new LimpetError('LIMPET_SESSION_OPTION', {
        problems: "destroyAll() needs the attribute that says whose session it is: session({ index: 'userId' })",
      });
    if (!['string', 'number', 'bigint'].includes(typeof value))
      throw new LimpetError('LIMPET_SESSION_OPTION', { problems: 'destroyAll() wants a string, number or bigint' });
    const bytes = encode(indexed, value);
    const runtime = currentRuntime();
    if (runtime === null) return standaloneEngine().endAll(indexed, matcherOf(bytes));
    try {
      return await runtime.endAll(indexed, bytes);
    } catch (error) {
      // There is no request here that could be refused. A timeout in the cluster must not end the node all the same.
      assignError(error, warnUncaught);
      throw error;
    }
  },
};

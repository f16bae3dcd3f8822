import { describe, expect, test } from 'vitest';
import { doubles, exhaustive, spelledMessages, usual } from '../http/parsing/coding-spellings.ts';
import { Oracle } from '../http/parsing/oracle.ts';
import { Rig } from '../http/rig/rig.ts';
import { segmentations } from '../http/rig/segmentations.ts';
import { readRequests } from '../http/rig/strict-reader.ts';

/** A balancer that has got this many is replaced, so that what the test remembers stays small. */
const perRig = 2_500;

/** Of the invalid messages that are cut into pieces, one in this many is sent. Each spelling has six or more, so 5 still reaches all spellings. */
const stride = Number(process.env['LIMPET_SPELLINGS_STRIDE'] ?? 5);

const sets = [
  ['usual', usual],
  ['doubles', doubles],
  ['exhaustive', exhaustive],
] as const;

describe.each(segmentations)('%s', (_, cut) => {
  test.each(sets)('refuses every spelling of %s, or reads it as the strict reader does', async (_, spellings) => {
    const messages = spelledMessages(spellings).filter(
      ([, text], at) => at % stride === 0 || cut(text).length === 1 || readRequests(text).rest !== 'invalid',
    );
    const tally = { served: 0, refused: 0 };
    for (let from = 0; from < messages.length; from += perRig) {
      const rig = await Rig.start();
      const oracle = new Oracle(rig);
      for (const [name, text] of messages.slice(from, from + perRig)) {
        for (const isReused of [false, true]) {
          const { served, refused } = await oracle.expectAsRead(name, cut(text), isReused);
          tally.served += served;
          if (refused !== null) tally.refused += 1;
        }
      }
      oracle.close();
      expect(rig.failures).toEqual([]);
      await rig.close();
    }
    // Neither a balancer that refuses everything nor one that takes everything would pass.
    for (const [kind, count] of Object.entries(tally)) expect(count, kind).toBeGreaterThan(0);
  });
});

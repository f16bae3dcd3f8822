import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Rig } from '../rig/rig.ts';
import type { Cut, segmentations } from '../rig/segmentations.ts';
import { type CourseRow, corpus, type Row } from './corpus.ts';
import { knownDiscrepancies } from './known-discrepancies.ts';
import { hiddenCodings, methodsWithFramings, namedInConnection, sensitive } from './mutations.ts';
import { Oracle } from './oracle.ts';
import { parserFixtures } from './parser-fixtures.ts';

let rig: Rig;
let oracle: Oracle;

/** A balancer with a recording worker for the tests of the file that calls this; gives who judges what becomes of an input. */
export function useOracle(): () => Oracle {
  beforeAll(async () => {
    rig = await Rig.start();
    oracle = new Oracle(rig);
  });
  afterAll(async () => {
    oracle.close();
    expect(rig.failures).toEqual([]);
    await rig.close();
  });
  return () => oracle;
}

/** One input in one way; everything that is wrong with it names the input. */
async function examine(name: string, text: string, cut: Cut, isReused: boolean) {
  try {
    return await oracle.examine(cut(text), isReused);
  } catch (error) {
    throw new Error(`${name}: ${JSON.stringify(text.slice(0, 500))}`, { cause: error });
  }
}

async function examineRows(rows: readonly Row[], cut: Cut): Promise<void> {
  for (const [name, text, verdict] of rows) {
    for (const isReused of [false, true]) {
      const { served, refused, isOpen } = await examine(name, text, cut, isReused);
      const where = `${name}, ${isReused ? 'reused' : 'fresh'}`;
      expect(isOpen, where).toBe(false);
      if (verdict === 'served') expect([served > 0, refused], where).toEqual([true, null]);
      else if (verdict === 'answered') expect([served, refused], where).toEqual([0, null]);
      else {
        expect(served, where).toBe(0);
        expect(verdict, where).toContain(refused);
      }
    }
  }
}

async function examineCourses(rows: readonly CourseRow[], cut: Cut): Promise<void> {
  for (const [name, text, { served, rest }] of rows) {
    for (const isReused of [false, true]) {
      const outcome = await examine(name, text, cut, isReused);
      const where = `${name}, ${isReused ? 'reused' : 'fresh'}`;
      expect([outcome.served, outcome.isOpen], where).toEqual([served, rest === 'waits']);
      if (typeof rest === 'string') expect(outcome.refused, where).toBe(null);
      else expect(rest, where).toContain(outcome.refused);
    }
  }
}

/** All inputs, written in each of these ways, on fresh connections and on used ones; after `useOracle`. */
export function describeCorpus(ways: typeof segmentations): void {
  describe.each(ways)('%s', (_, cut) => {
    test('the table of raw inputs: each refused with its status, or forwarded as it is', () =>
      examineRows(corpus, cut));

    test('what is known to part servers: each refused with its status, or forwarded as it is', () =>
      examineCourses(knownDiscrepancies, cut));

    test('what parsers are tried with: each refused with its status, waited for, or forwarded as it is', () =>
      examineCourses(parserFixtures, cut));

    test('methods with framings: each forwarded with one framing, a body stays a body', async () => {
      const rows = methodsWithFramings();
      expect(rows).toHaveLength(50);
      await examineRows(rows, cut);
    });

    test('sensitive names in Connection: each refused', async () => {
      expect(sensitive).toHaveLength(25);
      await examineRows(namedInConnection(), cut);
    });

    test('the coding in disguise: refused, or one request as the strict reader reads it', async () => {
      let refused = 0;
      for (const [at, text] of hiddenCodings().entries()) {
        const outcome = await examine(`disguise ${at}`, text, cut, at % 2 === 1);
        if (outcome.refused !== null) refused += 1;
      }
      expect(refused).toBeGreaterThan(300);
    });
  });
}

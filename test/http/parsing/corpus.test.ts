import { expect, test } from 'vitest';
import { Rng } from '../../sim/machine/rng.ts';
import { segmentations } from '../rig/segmentations.ts';
import { doubles, exhaustive, type Spelling, spelledMessages, usual } from './coding-spellings.ts';
import { corpus } from './corpus.ts';
import { describeCorpus, useOracle } from './corpus-suite.ts';
import { knownDiscrepancies } from './known-discrepancies.ts';
import { hiddenCodings, namedInConnection } from './mutations.ts';
import { parserFixtures } from './parser-fixtures.ts';

/** Of all spelled messages, so many are drawn from a fixed seed; `npm run test:all` sends all. */
const drawnSpellings = 600;

const oracle = useOracle();
// `npm run test:all` writes them in pieces, too.
describeCorpus(segmentations.slice(0, 1));

test('no set of the corpus has shrunk', () => {
  expect([corpus.length, hiddenCodings().length, namedInConnection().length]).toEqual([161, 396, 100]);
  expect([knownDiscrepancies.length, parserFixtures.length]).toEqual([72, 140]);
});

test('the corpus has all 48 known discrepancies of servers, and all 24 of proxies', () => {
  const numbers = new Set(
    knownDiscrepancies.flatMap(([name]) =>
      name
        .match(/^(?:[st]\d+ )+/)?.[0]
        .trim()
        .split(' '),
    ),
  );
  const upTo = (letter: string, last: number) => Array.from({ length: last }, (_, at) => `${letter}${at + 1}`);
  // Their list has no eighth of the proxies.
  const all = [...upTo('s', 48), ...upTo('t', 25).filter((number) => number !== 't8')];
  expect(all.filter((number) => !numbers.has(number))).toEqual([]);
});

test('the corpus has as many distinct spellings as the tool smuggler', () => {
  const sets: readonly (readonly [set: readonly Spelling[], size: number])[] = [
    [usual, 134],
    [doubles, 966],
    [exhaustive, 668],
  ];
  for (const [set, size] of sets) {
    expect(set).toHaveLength(size);
    expect(new Set(set.map(({ name }) => name)).size).toBe(size);
  }
});

test('sampled spellings of Transfer-Encoding are refused, or read as the strict reader reads them', async () => {
  const all = spelledMessages([...usual, ...doubles, ...exhaustive]);
  const rng = new Rng(3, 0);
  const tally = { served: 0, refused: 0 };
  for (let done = 0; done < drawnSpellings; done++) {
    const [name, text] = rng.pick(all);
    const [way, cut] = rng.pick(segmentations);
    const { served, refused } = await oracle().expectAsRead(`${name}, ${way}`, cut(text), rng.chance(0.5));
    tally.served += served;
    if (refused !== null) tally.refused += 1;
  }
  // Neither a balancer that refuses everything nor one that takes everything would pass.
  for (const [kind, count] of Object.entries(tally)) expect(count, kind).toBeGreaterThan(0);
});

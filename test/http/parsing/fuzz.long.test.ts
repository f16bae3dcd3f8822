import { expect, test } from 'vitest';
import { Rig } from '../rig/rig.ts';
import { fuzz } from './fuzz.ts';

/** How many, and from where: the same seed gives the same inputs. */
const cases = Number(process.env['LIMPET_FUZZ_CASES'] ?? 10_000);
const seed = Number(process.env['LIMPET_FUZZ_SEED'] ?? 1_000);
/** A balancer that has served this many is replaced, so that what the test remembers stays small. */
const perRig = 5_000;

test(
  `both lanes refuse each of ${cases} generated broken requests, or forward it as the strict reader reads it`,
  async () => {
    let done = 0;
    for (let round = 0; done < cases; round++) {
      const [rig, careful] = await Promise.all([Rig.start(), Rig.start({ welcome: { lane: 'careful' } })]);
      const tally = await fuzz(rig, seed + round, Math.min(perRig, cases - done), careful);
      expect([...rig.failures, ...careful.failures]).toEqual([]);
      // Neither a balancer that refuses everything nor inputs that are all sound would pass.
      for (const kind of ['served', 'refused', 'open'] as const)
        expect(tally[kind], kind).toBeGreaterThan(tally.cases / 100);
      done += tally.cases;
      await Promise.all([rig.close(), careful.close()]);
    }
    expect(done).toBe(cases);
  },
  // A case takes 5 to 10 ms on a quiet machine, and other test files run beside this one.
  120_000 + 60 * cases,
);

import * as fc from 'fast-check';
import { beforeAll, test } from 'vitest';
import { startClusterForFile } from '../../../support/cluster.ts';
import { startWithClockGap } from '../../clock-gap.ts';
import { kinds } from './programs.ts';
import { isSameAsUnderNode, numRuns, programsApp, type Site } from './run-program.ts';

/** Declares the model's tests on two nodes whose clock is so many hours ahead of the time of day. */
export function testWithClockGap(hours: number, underNode: () => Site): void {
  let site: Site;
  beforeAll(async () => {
    const cluster = await startWithClockGap(hours, { app: programsApp, nodes: 2 }, startClusterForFile);
    site = { url: cluster.url };
    return () => cluster.stop();
  });

  test.concurrent.each(kinds)('an adopted store does what the memory store does: %s', (kind) =>
    fc.assert(isSameAsUnderNode(kind, underNode(), site), { numRuns: Math.ceil(numRuns / 3) }),
  );
}

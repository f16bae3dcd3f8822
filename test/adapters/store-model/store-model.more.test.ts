import fc from 'fast-check';
import { afterAll, beforeAll, test } from 'vitest';
import { endClusters, startClusterForFile } from '../../support/cluster.ts';
import { kinds } from './programs.ts';
import { isSameAsUnderNode, numRuns, programsApp, type Site, startUnderNode } from './run-program.ts';

let underNode: Awaited<ReturnType<typeof startUnderNode>>;
let underLimpet: Site;

beforeAll(async () => {
  underNode = await startUnderNode();
  underLimpet = { url: (await startClusterForFile({ app: programsApp, nodes: 1 })).url };
});
afterAll(() => {
  underNode.stop();
  endClusters();
});

test.each(kinds)('an adopted store does what the memory store does in generated programs: %s', (kind) =>
  fc.assert(isSameAsUnderNode(kind, underNode, underLimpet), { numRuns }),
);

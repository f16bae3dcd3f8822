import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { endClusters, startClusterForFile } from '../../../support/cluster.ts';
import { gapsInHours, startWithClockGap } from '../../clock-gap.ts';
import { isFastify, kinds, type Operation, type Step } from './programs.ts';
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

// Each kind has its own stores. Two tests of one kind would clear each other's under Node alone.
test.concurrent.each(kinds)('an adopted store does what the memory store does in generated programs: %s', (kind) =>
  fc.assert(isSameAsUnderNode(kind, underNode, underLimpet), { numRuns }),
);

describe.each(gapsInHours)('on two nodes whose clock is %i hours ahead of the time of day', (hours) => {
  let site: Site;
  beforeAll(async () => {
    const cluster = await startWithClockGap(hours, { app: programsApp, nodes: 2 }, startClusterForFile);
    site = { url: cluster.url };
    return () => cluster.stop();
  });

  test.concurrent.each(kinds)('an adopted store does what the memory store does: %s', (kind) =>
    fc.assert(isSameAsUnderNode(kind, underNode, site), { numRuns: Math.ceil(numRuns / 3) }),
  );
});

const request = (variant: 'sparing' | 'eager', ...operations: Operation[]): Step => ({
  by: 'request',
  variant,
  user: 0,
  operations,
});
const push: Operation = { act: 'push', value: 0 };
const edit: Operation = { act: 'edit', key: 'own', name: 'a', value: 'edited' };
const replace: Operation = { call: 'set', key: 'own', name: 'b', value: 1, hours: null, wait: 'at once' };

/** Programs that are rare among the generated ones. */
const rarePrograms: Readonly<Record<string, Step[]>> = {
  'a request saves its session, and then edits it through the store': [request('sparing', { act: 'save' }, push, edit)],
  'a request creates its session by a sign-in, and then edits it through the store': [
    request('sparing', { act: 'regenerate' }, edit),
  ],
  'a request regenerates its session, and then edits it through the store': [
    request('eager', push),
    request('eager', { act: 'regenerate' }, edit),
  ],
  'a request reloads its session, and then edits it through the store': [
    request('eager', push),
    request('eager', { act: 'reload' }, edit),
  ],
  'a request reloads its session, and then replaces it through the store': [
    request('eager', push),
    request('eager', { act: 'reload' }, replace),
  ],
  'two requests replace their session through the store': [
    request('sparing', push),
    request('sparing', replace),
    request('sparing', replace),
  ],
};

describe.each(kinds.filter(isFastify))('an adopted store does what the memory store does: %s', (kind) => {
  test.each(Object.entries(rarePrograms))('%s', (_, program) =>
    fc.assert(isSameAsUnderNode(kind, underNode, underLimpet), {
      examples: [[program]],
      numRuns: 1,
      endOnFailure: true,
    }),
  );
});

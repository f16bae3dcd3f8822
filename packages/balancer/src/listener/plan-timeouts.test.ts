import { clientLimitsDefault } from '@limpet/config';
import { expect, test } from 'vitest';
import { planTimeouts } from './slow-clients.ts';

const shortages = ['none', 'memory', 'connections', 'upstream-connections'] as const;
const pausesFor = (limits: typeof clientLimitsDefault) =>
  shortages.map((shortage) => planTimeouts(limits, shortage).writeStallMs);

test('lets a download pause for an hour by default, unless the balancer is short of something', () => {
  expect(pausesFor(clientLimitsDefault)).toEqual([3_600_000, 30_000, 30_000, 3_000]);
});

test('keeps to a given --send-timeout until requests wait for a connection', () => {
  expect(pausesFor({ ...clientLimitsDefault, writeStallMs: 90_000 })).toEqual([90_000, 90_000, 90_000, 3_000]);
});

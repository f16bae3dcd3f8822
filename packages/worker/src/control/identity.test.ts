import { expect, test } from 'vitest';
import { consumeIdentity } from './identity.ts';

test.each(['', 'yes', '1'])('refuses LIMPET_RUN=%j, which no supervisor has set, and names the remedy', (text) => {
  expect(() => consumeIdentity({ LIMPET_RUN: text })).toThrow(/LIMPET_RUN .*: remove it from the environment/);
});

test("takes a balancer's process for no worker, and hides the variable from its children", () => {
  const env = { LIMPET_RUN: JSON.stringify({ role: 'balancer' }) };
  expect([consumeIdentity(env), env]).toEqual([null, {}]);
});

import { expect, test } from 'vitest';
import { hazards } from './hazards.ts';
import { inputsPage, numbered } from './inputs-page.ts';

test('the page of inputs lists every input as the tables have it', async () => {
  expect([numbered.length, new Set(numbered).size, hazards.length]).toEqual([146, 146, 39]);
  await expect(inputsPage()).toMatchFileSnapshot('inputs.md');
});

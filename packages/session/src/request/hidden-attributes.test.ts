import { emptyRecord, idleTimeoutAttribute, type SessionId } from '@limpet/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { encode } from '../codec/codec.ts';
import { lifeMsMax } from './hidden-attributes.ts';

async function warningFor(maxAge: number, absoluteMs: number): Promise<unknown> {
  // A process warns once.
  vi.resetModules();
  const { warnOfCappedTimeout } = await import('./hidden-attributes.ts');
  const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const session = Object.assign(emptyRecord('id' as SessionId), { createdAt: 3, expiresAt: absoluteMs });
  session.attributes.set(idleTimeoutAttribute, encode(idleTimeoutAttribute, String(maxAge)));
  warnOfCappedTimeout(session);
  return warn.mock.lastCall?.[0];
}

test.each([5_000, 3_600_000, lifeMsMax])(
  'does not warn of a maxAge of %i ms that equals the absolute limit',
  async (ms) => {
    expect(await warningFor(ms, ms)).toBeUndefined();
  },
);

test.each([
  [10_000, 5_000, '10 s, and every session ends after 5 s'],
  [lifeMsMax, 43_200_000, '175200 h or more, and every session ends after 12 h'],
])('warns of a maxAge of %i ms with an absolute limit of %i ms', async (maxAge, absoluteMs, text) => {
  expect(await warningFor(maxAge, absoluteMs)).toContain(text);
});

import { LimpetError, type SessionId } from '@limpet/core';
import { expect, test } from 'vitest';
import { Loader, type LoaderOptions } from './loader.ts';

test('gives two requests that wait for a silent repository an error each', async () => {
  const options = {
    client: {
      isTracking: true,
      leaseMs: Number.POSITIVE_INFINITY,
      nameOf: (id: string) => id,
      load: () => Promise.reject(new Error('not connected')),
    },
    health: { listen: (question: Promise<unknown>) => question },
    timeoutMs: 0,
    epoch: () => 0,
    silent: () => new LimpetError('LIMPET_DEADLINE', { ms: 0, what: 'the session store does not respond' }),
  };
  const loader = new Loader(options as unknown as LoaderOptions);
  const id = 'a' as SessionId;
  const [one, other] = await Promise.all(
    [loader.load(id), loader.load(id)].map((found) => found.catch((error) => error)),
  );
  expect([one.code, other.code]).toEqual(['LIMPET_DEADLINE', 'LIMPET_DEADLINE']);
  expect(other).not.toBe(one);
});

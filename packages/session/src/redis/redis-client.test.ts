import type { RepositoryAddress } from '@limpet/core';
import * as library from '@redis/client';
import { expect, test, vi } from 'vitest';
import { optionsOf } from './redis-client.ts';

test("a connection that the library finds silent is reported in Limpet's words, and other errors in their own", () => {
  const trouble = vi.fn();
  const invalidations = { changed: vi.fn(), lost: vi.fn(), flushed: vi.fn(), refused: vi.fn() };
  const place = { username: null, password: null, isTls: false } as RepositoryAddress;
  const { report } = optionsOf(library, place, { trouble, notice: vi.fn(), invalidations });

  report(new library.SocketTimeoutError(1_000));
  report(new Error('read ECONNRESET'));

  expect(trouble.mock.calls).toEqual([
    ['a server does not answer, so the connection is replaced'],
    ['read ECONNRESET'],
  ]);
});

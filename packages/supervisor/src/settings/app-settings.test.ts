import { type Config, defaultConfig } from '@limpet/config';
import type { ServerSettings } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { explainInstanceVariable, planLimits } from './app-settings.ts';

function plan(servers: readonly ServerSettings[], options: Partial<Config> = {}) {
  const { limits, notes } = planLimits({ ...defaultConfig(), ...options }, servers);
  return { keepAliveMs: limits.keepAliveMs, ...limits.clientLimits, notes };
}

describe("a setting of the app's server", () => {
  test.each([
    [{ keepAliveTimeout: 620_000 }, { keepAliveMs: 620_000 }, '--keep-alive 620s'],
    [{ keepAliveTimeout: 0 }, { keepAliveMs: 3_600_000 }, '--keep-alive 3600s'],
    [{ headersTimeout: 66_000 }, { headTimeMs: 66_000, firstByteMs: 66_000 }, '--header-timeout 66s'],
    [{ requestTimeout: 30_000 }, { requestTimeMs: 30_000 }, '--request-time 30s'],
    [{ maxHeadersCount: 5_000 }, { headerLines: 1_000 }, '--header-lines 1000'],
  ])('applies: %j', (server, limits, flag) => {
    expect(plan([server])).toMatchObject({
      ...limits,
      notes: [{ isWarning: false, text: expect.stringContaining(flag) }],
    });
  });

  test.each([
    [{ keepAliveTimeout: 65_000 }, 'set --keep-alive 65s', false],
    [{ headersTimeout: 2_000 }, 'set --header-timeout 2s', true],
    [{ maxHeadersCount: 50 }, 'set --header-lines 50', true],
    [{ maxRequestsPerSocket: 10 }, 'has no option for it', true],
  ])('does not apply, and Limpet says so: %j', (server, remedy, isWarning) => {
    expect(plan([server])).toEqual({
      ...plan([]),
      notes: [{ isWarning, text: expect.stringContaining(remedy) }],
    });
  });

  test('yields to an option that the operator has given', () => {
    expect(plan([{ keepAliveTimeout: 620_000 }], { keepAliveMs: 5_000, givenLimits: ['keepAlive'] })).toMatchObject({
      keepAliveMs: 5_000,
      notes: [{ isWarning: true, text: expect.stringMatching(/because --keep-alive is 5s$/) }],
    });
  });

  test('does not limit the uploads of a pool', () => {
    expect(plan([{ requestTimeout: 30_000 }], { pools: [{}] as unknown as Config['pools'] }).requestTimeMs).toBe(0);
  });

  test('counts with the longest time of two versions', () => {
    expect(plan([{ keepAliveTimeout: 100_000 }, {}, { keepAliveTimeout: 200_000 }]).keepAliveMs).toBe(200_000);
  });
});

test('Limpet warns that it replaces a NODE_APP_INSTANCE which the user has set', () => {
  const appWith = (env: object) => ({ app: { env } as Config['app'] });
  expect(explainInstanceVariable(appWith({ NODE_APP_INSTANCE: 'blue' }))).toMatchObject([{ isWarning: true }]);
  expect(explainInstanceVariable(appWith({}))).toEqual([]);
});

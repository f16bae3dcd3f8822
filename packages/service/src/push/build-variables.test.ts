import { describe, expect, test } from 'vitest';
import { chooseBuildVariables, readBuildEnv } from './build-variables.ts';

const harmless = { NODE_ENV: 'production', PATH: '/bin', https_proxy: 'p', VITE_KEY: 'v', NEXT_PUBLIC_URL: 'n' };
const secret = { NPM_TOKEN: 't', DATABASE_URL: 'd', MY_PUBLIC_KEY: 'm', UPLOAD_DIRECTORY: 'u' };
const systemd = { INVOCATION_ID: 'i', STATE_DIRECTORY: '/var/lib/shop' };
const app = { ...harmless, ...secret, ...systemd, PORT: '80', LIMPET_RUN_DIR: 'r' };

describe('the variables of a build', () => {
  test("are those of tools and the public ones, and only the owner's others are reported", () => {
    expect(chooseBuildVariables(app, [], {})).toEqual({
      build: harmless,
      install: {},
      withheld: ['DATABASE_URL', 'MY_PUBLIC_KEY', 'NPM_TOKEN', 'UPLOAD_DIRECTORY'],
      missing: [],
    });
  });

  test('include a named one, which the install gets too', () => {
    expect(chooseBuildVariables(app, ['NPM_TOKEN', 'TYPO'], { MY_PUBLIC_KEY: 'm' })).toEqual({
      build: { ...harmless, NPM_TOKEN: 't' },
      install: { NPM_TOKEN: 't' },
      withheld: ['DATABASE_URL', 'UPLOAD_DIRECTORY'],
      missing: ['TYPO'],
    });
  });

  test("are all but the cluster's with all, of which the install gets only the named ones", () => {
    const build = { ...harmless, ...secret, ...systemd };
    expect(chooseBuildVariables(app, ['all'], {})).toEqual({ build, install: {}, withheld: [], missing: [] });
    expect(chooseBuildVariables(app, ['all', 'NPM_TOKEN'], {}).install).toEqual({ NPM_TOKEN: 't' });
  });
});

describe('--build-env', () => {
  const read = (...values: string[]) => readBuildEnv({ flags: new Map([['--build-env', values]]) });

  test('takes lists', () => expect(read('A, B', 'A', 'all')).toEqual(['A', 'B', 'all']));

  test.each(['', 'A,', 'TOKEN=hunter2', 'SENTRY_*'])('refuses "%s" without printing it', (value) =>
    expect(() => read(value)).toThrow(/^(?!.*hunter2).*takes the name/s),
  );
});

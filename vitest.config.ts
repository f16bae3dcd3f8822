import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';

// With NODE_EXTRA_CA_CERTS set, Node 20 parses every CA certificate at each start, and the tests start thousands of processes. Only
// commands that reach the npm registry get the variable back (`registryEnv` in test/support/command.ts).
process.env.LIMPET_TEST_REGISTRY_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? '';
delete process.env.NODE_EXTRA_CA_CERTS;

/** Node itself loads the built packages. Vitest would transform them again for each test file, and their calls would be slower. */
const server = { deps: { external: [/\/packages\/[^/]+\/dist\//] } };

/** Replaces a package's source file by its built one. For tests whose processes run the built files anyway. */
const builtSources: Plugin = {
  name: 'built-sources',
  enforce: 'pre',
  resolveId(source, importer) {
    if (importer === undefined || !source.startsWith('.')) return null;
    const file = resolve(dirname(importer), source);
    const built = file.replace(/(\/packages\/[^/]+)\/src\/(.+)\.ts$/, '$1/dist/$2.js');
    return built !== file && existsSync(built) ? built : null;
  },
};

/** Tests with several processes. The suffix of a file's name selects its project. */
const withProcesses = {
  server,
  pool: 'forks',
  testTimeout: 90_000,
  hookTimeout: 60_000,
} as const;

/** The test files of these packages share their processes, which saves their imports. They must leave no global state behind. */
const statelessPackages = 'balancer|core|dashboard|demo|limpet|supervisor';
/** The exceptions, which replace timers, modules or built-in functions. */
const mocking = [
  'packages/balancer/src/proxy/{failure,long-responses}.test.ts',
  'packages/balancer/src/upstream/connection-pool.test.ts',
  'packages/supervisor/src/run-directory/output.test.ts',
  'packages/supervisor/src/session-log/load.test.ts',
  'packages/supervisor/src/status/cluster-metrics.test.ts',
];

/**
 * `npm test` runs `stateless`, `unit`, `house` and `cluster`, which take at most five minutes on two processors. `npm run test:long` runs the
 * rest: further cluster tests (`more`), then slow tests and measurements, one file at a time (`long`).
 */
export default defineConfig({
  test: {
    // Two cores, and every cluster test runs six processes of its own.
    maxWorkers: 2,
    teardownTimeout: 20_000,
    projects: [
      {
        test: {
          server,
          name: 'stateless',
          include: [`packages/@(${statelessPackages})/src/**/*.test.ts`],
          exclude: [...mocking, '**/*.more.test.ts'],
          pool: 'forks',
          isolate: false,
          testTimeout: 120_000,
          hookTimeout: 60_000,
        },
      },
      {
        test: {
          server,
          name: 'unit',
          include: [
            `packages/!(${statelessPackages})/src/**/*.test.ts`,
            ...mocking,
            'test/transcripts/*.test.ts',
            'test/sim/**/*.test.ts',
          ],
          exclude: ['**/*.more.test.ts'],
          pool: 'forks',
          // Generous, so that a busy machine does not fail a test.
          testTimeout: 120_000,
          hookTimeout: 60_000,
        },
      },
      {
        test: {
          server,
          name: 'house',
          include: ['test/house/**/*.test.ts'],
          pool: 'forks',
          isolate: false,
          testTimeout: 60_000,
          hookTimeout: 30_000,
        },
      },
      {
        plugins: [builtSources],
        test: {
          ...withProcesses,
          name: 'cluster',
          include: ['test/**/*.test.ts'],
          exclude: [
            'test/house/**',
            'test/transcripts/**',
            'test/sim/**',
            'test/fixtures/**',
            'test/**/*.{more,long}.test.ts',
          ],
        },
      },
      {
        plugins: [builtSources],
        test: {
          ...withProcesses,
          name: 'more',
          include: ['test/**/*.more.test.ts', 'packages/*/src/**/*.more.test.ts'],
          // Many of these wait for timeouts, which would leave a core idle.
          maxWorkers: 3,
          sequence: { groupOrder: 1 },
          testTimeout: 300_000,
        },
      },
      {
        plugins: [builtSources],
        test: {
          ...withProcesses,
          name: 'long',
          include: ['test/**/*.long.test.ts'],
          maxWorkers: 1,
          sequence: { groupOrder: 2 },
          testTimeout: 600_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});

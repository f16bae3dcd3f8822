import { defineConfig } from 'vitest/config';

/** Tests with several processes. The suffix of a file's name selects its project. */
const withProcesses = {
  pool: 'forks',
  testTimeout: 90_000,
  hookTimeout: 60_000,
} as const;

/**
 * `npm test` runs `unit`, `house` and `cluster`, which take at most five minutes on two processors. `npm run test:long` runs the
 * rest: further cluster tests (`more`), then slow tests and measurements, one file at a time (`long`).
 */
export default defineConfig({
  test: {
    // One bound for all projects: two cores, and every cluster test runs six processes of its own.
    maxWorkers: 2,
    teardownTimeout: 20_000,
    projects: [
      {
        test: {
          name: 'unit',
          include: ['packages/*/src/**/*.test.ts', 'test/transcripts/*.test.ts', 'test/sim/**/*.test.ts'],
          pool: 'forks',
          // Generous, so that a busy machine does not fail a test.
          testTimeout: 120_000,
          hookTimeout: 60_000,
        },
      },
      {
        test: {
          name: 'house',
          include: ['test/house/**/*.test.ts'],
          pool: 'forks',
          testTimeout: 60_000,
          hookTimeout: 30_000,
        },
      },
      {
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
      { test: { ...withProcesses, name: 'more', include: ['test/**/*.more.test.ts'], testTimeout: 300_000 } },
      {
        test: {
          ...withProcesses,
          name: 'long',
          include: ['test/**/*.long.test.ts'],
          maxWorkers: 1,
          sequence: { groupOrder: 1 },
          testTimeout: 600_000,
          hookTimeout: 120_000,
        },
      },
    ],
  },
});

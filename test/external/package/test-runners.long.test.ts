import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { runCommand } from '../../support/command.ts';
import { blocksOf, jestLines } from './manual-code.ts';
import { folderForFile, install, pack, writeFiles } from './tarball.ts';

const folder = folderForFile();

beforeAll(async () => {
  // Fastify's `inject` would otherwise need an ES module of its own, which is no matter of Limpet.
  writeFiles(folder, { 'package.json': JSON.stringify({ overrides: { 'light-my-request': { cookie: '^1' } } }) });
  const runners = [
    'jest@30',
    'jest-environment-jsdom@30',
    '@babel/plugin-transform-modules-commonjs@7',
    'vitest@5',
    'supertest',
  ];
  await install(folder, [
    await pack(folder),
    ...runners,
    'express',
    'express-session',
    'fastify',
    'hono@4',
    'socket.io',
  ]);
}, 900_000);

const manualTest = blocksOf('sessions.md', 'js').find((code) => code.includes("from 'node:test'")) ?? '';
const furtherTests = readFileSync(join(repositoryRoot, 'test/fixtures/tests-of-an-app.mjs'), 'utf8');

const clockOf = (api: string, module: string): string => `import { ${api} } from '${module}';
export default {
  fake: () => ${api}.useFakeTimers(),
  runAll: () => ${api}.runAllTimers(),
  advance: (ms) => ${api}.advanceTimersByTime(ms),
  restore: () => ${api}.useRealTimers(),
};`;

const runners = {
  'node:test': {
    module: 'node:test',
    clock: `import { mock } from 'node:test';
export default {
  fake: () => mock.timers.enable({ apis: ['Date', 'setInterval'], now: Date.now() }),
  runAll: () => mock.timers.runAll(),
  advance: (ms) => mock.timers.tick(ms),
  restore: () => mock.timers.reset(),
};`,
    args: ['--test', '--test-reporter=tap', 'manual.test.js', 'further.test.js'],
    passed: /^# pass 7$/m,
  },
  Vitest: {
    module: 'vitest',
    clock: clockOf('vi', 'vitest'),
    args: ['../node_modules/vitest/vitest.mjs', 'run', '--no-color'],
    passed: /Tests +7 passed/,
  },
  Jest: {
    module: '@jest/globals',
    clock: clockOf('jest', '@jest/globals'),
    args: ['../node_modules/jest/bin/jest.js', '--runInBand', '--forceExit', '--no-cache', '--colors=false'],
    passed: /Tests: +7 passed/,
  },
};

test.each(Object.entries(runners))("runs an app's tests without a cluster under %s", async (name, runner) => {
  const forRunner = (code: string): string => code.replace("from 'node:test'", `from '${runner.module}'`);
  const app = join(folder, name.replace(':', '-'));
  writeFiles(app, {
    'package.json': JSON.stringify(name === 'Jest' ? { jest: jestLines } : { type: 'module' }),
    'manual.test.js': forRunner(manualTest),
    'further.test.js': forRunner(furtherTests),
    'clock.js': runner.clock,
  });
  const { code, stdout, stderr } = await runCommand(process.execPath, runner.args, { folder: app, timeoutMs: 180_000 });
  expect([stdout + stderr, code]).toEqual([expect.stringMatching(runner.passed), 0]);
  expect(stderr).not.toContain('JEST-01');
});

test("loads in Jest's jsdom environment, as when a page's test imports code of the server", async () => {
  const app = join(folder, 'jsdom');
  const paths = [
    '',
    '/broadcast',
    '/errors',
    '/express-session',
    '/fastify',
    '/hono',
    '/jobs',
    '/koa',
    '/next',
    '/request',
  ];
  writeFiles(app, {
    'package.json': JSON.stringify({ jest: { ...jestLines, testEnvironment: 'jsdom' } }),
    'load.test.js': `test.each(${JSON.stringify(paths)})('loads limpet%s', (path) => void require('limpet' + path));`,
  });
  const { code, stderr } = await runCommand(process.execPath, runners.Jest.args, { folder: app, timeoutMs: 180_000 });
  expect([stderr, code]).toEqual([expect.stringContaining(`${paths.length} passed`), 0]);
});

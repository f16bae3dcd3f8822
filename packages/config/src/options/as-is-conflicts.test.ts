import { expect, test } from 'vitest';
import { resolveOptions } from './resolve-options.ts';

const problemsOf = (values: Readonly<Record<string, unknown>>): readonly string[] => {
  const file = { path: 'limpet.config.json', folder: '/', values: { asIs: true, ...values } };
  return resolveOptions({ flags: new Map(), environment: {}, file, folder: '/' }).problems;
};

test.each([
  ['--adopt-sessions on', { adoptSessions: 'on' }],
  ['--store', { store: 'redis://127.0.0.1' }],
  ['--idle', { idle: '1h' }],
  ['--hang-timeout', { hangTimeout: '30s' }],
  ['--inspect', { inspect: true }],
  ['--node-args', { nodeArgs: '--expose-gc' }],
  ['--wait-ready', { waitReady: true }],
  ['--watch', { watch: true }],
])('--as-is refuses %s with its cause', (flag, values) => {
  expect(problemsOf(values)).toEqual([
    expect.stringContaining(`${flag} needs Limpet inside the app, and with --as-is`),
  ]);
  expect(problemsOf({ ...values, asIs: false })).toEqual([]);
});

test('--as-is takes the options that work from outside', () => {
  const values = { nodes: 4, preset: 'production,django', readyPath: '/up', adoptSessions: 'off', sessionSync: '1s' };
  expect(problemsOf(values)).toEqual([]);
});

test.each([
  [{ nodes: 2 }, '--nodes 2 needs a second process'],
  [{ keepOld: '1m' }, '--keep-old needs a second process'],
  [{ port: 3000 }, '--app-port and --port are both 3000'],
])('a fixed port of the command rules out %j', (values, problem) => {
  expect(problemsOf({ appPort: 3000, ...values })).toEqual([expect.stringContaining(problem)]);
});

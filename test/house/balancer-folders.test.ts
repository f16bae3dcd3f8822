import { expect, test } from 'vitest';
import { readTree, repositoryRoot } from './tree.ts';

/** From the lowest to the highest. A folder may import only those before it. */
const folders = [
  ...['rules', 'limits', 'log', 'connection', 'http', 'affinity', 'state', 'telemetry', 'upstream', 'pools'],
  ...['proxy', 'websocket', 'http1', 'http2', 'fast-lane', 'listener'],
];

test("the balancer's folders import downwards only", () => {
  const imports = readTree(`${repositoryRoot}packages/balancer/src`)
    .filter(({ path }) => path.includes('/') && !path.includes('.test'))
    .flatMap(({ path, text }) => [...text.matchAll(/from '\.\.\/([\w-]+)\//g)].map(([, to = '']) => ({ path, to })));
  const levelOf = (path: string): number => folders.indexOf(path.split('/')[0] ?? '');
  expect(imports).not.toEqual([]);
  expect(imports.filter(({ path, to }) => levelOf(to) < 0 || levelOf(to) > levelOf(path))).toEqual([]);
});

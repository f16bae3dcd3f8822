import { expect, test } from 'vitest';
import { readTree, repositoryRoot } from './tree.ts';

/** The folders that receive requests from clients, and `proxy/`, to which they pass them. */
const upper = ['listener', 'fast-lane', 'http1', 'http2', 'websocket', 'proxy'];

test("the balancer's lower folders import neither the proxy nor the folders that receive requests", () => {
  const imports = readTree(`${repositoryRoot}packages/balancer/src`)
    .filter(({ path }) => path.includes('/') && !path.includes('.test') && !upper.includes(path.split('/')[0] ?? ''))
    .flatMap(({ path, text }) => [...text.matchAll(/from '\.\.\/([\w-]+)\//g)].map(([, to = '']) => ({ path, to })));
  expect(imports).not.toEqual([]);
  expect(imports.filter(({ to }) => upper.includes(to))).toEqual([]);
});

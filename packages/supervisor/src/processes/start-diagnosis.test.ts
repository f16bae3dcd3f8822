import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findRemedy as findRemedyWith } from './start-diagnosis.ts';

const asIsStart = "limpet start --as-is 'npm start'";
const findRemedy = (error: string, output?: readonly string[]) => findRemedyWith(error, asIsStart, output);

test.each([
  ['Error: listen EADDRINUSE: address already in use :::9464', asIsStart],
  ['SyntaxError: TypeScript enum is not supported in strip-only mode', '--import tsx'],
  [`Error: Cannot find module '${join(import.meta.dirname, 'workers')}' imported from /app/app.ts`, '--import tsx'],
  [`Error: Cannot find module '${join(import.meta.dirname, 'workers.js')}' imported from /app/app.ts`, '--import tsx'],
  [`Error: Directory import '${join(import.meta.dirname, '..')}' is not supported imported from /app/app.ts`, 'tsx'],
])('has a remedy for known error %#', (error, remedy) => {
  expect(findRemedy(error)).toContain(remedy);
});

test.each([
  ['TypeError: process.send is not a function', '@socket.io/cluster-adapter/dist', 'limpet/socket.io'],
  ['Error: not worker', '@socket.io/sticky', 'limpet/socket.io'],
  ['TypeError: process.send is not a function', 'rate-limiter-flexible/lib/RateLimiterCluster', 'RateLimiterRedis'],
  ['TypeError: process.send is not a function', 'shop', '--wait-ready'],
])('answers "%s" from %s with %s alone', (error, folder, remedy) => {
  const found = findRemedy(error, [error, `    at send (/app/node_modules/${folder}/index.js:50:17)`]);
  expect(found?.match(/limpet\/socket\.io|RateLimiterRedis|--wait-ready/g)).toEqual([remedy]);
});

test("has no remedy for the app's own errors", () => {
  expect(findRemedy('Error: listen EADDRINUSE: address already in use /run/app.sock')).toBeNull();
  expect(findRemedy("Error: Cannot find module '/app/role' imported from /app/app.js")).toBeNull();
  // tsx would not find these either.
  expect(findRemedy("Error: Cannot find module '/app/role' imported from /app/app.ts")).toBeNull();
  expect(
    findRemedy(`Error: Directory import '${import.meta.dirname}' is not supported imported from /a.ts`),
  ).toBeNull();
});

import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findRemedy, formatDirectStart } from './start-diagnosis.ts';

test.each([
  [['/usr/bin/node', '/app/dist/main.js'], 'limpet start /app/dist/main.js'],
  [['node', '-r', 'dotenv/config', 'my app.js'], `limpet start "node -r dotenv/config 'my app.js'"`],
  [['node', "it's.js"], String.raw`limpet start 'it'\''s.js'`],
  [['node', 'a.js', '$HOME'], String.raw`limpet start 'node a.js '\''$HOME'\'''`],
  [
    ['next-server (v16)\x1b[2J'],
    `limpet start with the server's own file, which "next-server (v16)\\u001b[2J" does not show. If it is a development server, run it without Limpet, and give Limpet the built app`,
  ],
])('names the direct start of the child %j', (argv, command) => {
  expect(formatDirectStart({ argv, cwd: '/app' }, '/app')).toBe(command);
  expect(formatDirectStart({ argv, cwd: '/app/my build' }, '/app')).toBe(`cd 'my build' && ${command}`);
});

test.each([
  ['Error: listen EADDRINUSE: address already in use :::9464', 'a child process or a preload'],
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

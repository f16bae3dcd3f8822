import { describe, expect, test } from 'vitest';
import { listCertainLoads, mayChangeResolver } from './certain-loads.ts';

describe('the modules that a file certainly loads', () => {
  test.each([
    "#!/usr/bin/env node\nrequire('a')",
    "const one = 1, {\n  two,\n} = require('a').parts;",
    "app.use('/', require('a')(db));",
    "module.exports = { routes: [require('a')] };",
    "function one() { return 1; } if (one()) require('b'); require('a');",
    '(()=>{var a=__toESM(require("a"))})()',
  ])('include that of %j', (code) => {
    expect(listCertainLoads(code, 'script')).toEqual(['a']);
  });

  test.each([
    "if (isDev)\nrequire('a');",
    "isDev && require('a'); isDev ? require('b') : null; one ??= require('c'); hot?.use(require('d'));",
    "try {\nrequire('a');\n} catch {}",
    "switch (mode) { case 'dev': require('a'); } for (const one of []) require('b');",
    "exports.debug = () => require('a'); class One { two = require('b'); }",
    "const { log = require('a') } = options;",
    "if (isProduction) return;\nrequire('a');",
    "(async () => { require('a'); })().catch(() => {});",
    "/*\nrequire('a');\n*/ const help = `\nrequire('b');\n`;",
    "require = withAliases(module); require('a');",
    "require('a' + name); other.require('b');",
    "require('a'); <p />",
  ])('leave out those of %j', (code) => {
    expect(listCertainLoads(code, 'script')).toEqual([]);
  });

  test('include the imports of an ES module whose failure nothing can catch', () => {
    const code = `import 'a'; export * from 'b'; const { c } = await import('c');
      await import('d').catch(() => {}); if (isDev) await import('e');`;
    expect(listCertainLoads(code, 'module')).toEqual(['a', 'b', 'c']);
  });
});

describe('the way in which Node finds packages', () => {
  test.each([
    "require('ts-node/register')",
    "if (isDevelopment) require(\n  '@babel/register'\n);",
    "import 'esbuild-register';",
    "await import('@swc-node/register')",
    'import{register}from"tsx/esm/api"',
    'var Module = __require("module");',
    "process.getBuiltinModule('node:module')",
    "import Module = require('module');",
    'process.env.NODE_PATH = __dirname;',
  ])('may be changed by %j', (code) => {
    expect(mayChangeResolver(code)).toBe(true);
  });

  test.each([
    "res.render('auth/register')",
    "socket.on('user-register', join)",
    "new Worker(file, { type: 'module' })",
    "db.from('module')",
    "app.use(require('./auth/register'))",
  ])('is not changed by %j', (code) => {
    expect(mayChangeResolver(code)).toBe(false);
  });
});

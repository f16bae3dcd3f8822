import { describe, test } from 'vitest';
import { logger, serve, startSite } from './trial-site.ts';

describe('the trial of a deploy on one node', () => {
  test('compiles changed and new files behind a logger, also where Node cannot require an ES module', async () => {
    const flag = '--no-experimental-require-module';
    const site = await startSite(
      'app.js',
      {
        'app.js': `require('pino')${logger} const { word } = require('./routes'); require('./texts.json'); ${serve}`,
        'routes.js': "exports.word = 'old';",
        'texts.json': '{}',
      },
      { NODE_OPTIONS: flag },
    );
    await site.expectRefusal({ 'routes.js': "exports.word = ('new';" }, /SyntaxError: routes\.js: /);
    const extended = { 'routes.js': "exports.word = require('./added');", 'added.js': 'module.exports = (;' };
    await site.expectRefusal(extended, /SyntaxError: added\.js: /);
    await site.expectRefusal({ 'added.js': "module.exports = 'new';", 'texts.json': '{,}' }, /Error: texts\.json: /);
    await site.expectPass({ 'texts.json': '{}' }, 'started another process or a thread, after Limpet had compiled 4');
  });

  test('compiles an ES module that is imported later, and runs none of it', async () => {
    const site = await startSite('app.mjs', {
      'app.mjs': `import pino from 'pino'; pino${logger} const { word } = await import('./routes.mjs'); ${serve}`,
      'routes.mjs': "export const word = 'old';",
    });
    await site.expectRefusal({ 'routes.mjs': 'export const word = (;' }, /SyntaxError: routes\.mjs: /);
    await site.expectRefusal({ 'routes.mjs': "import 'absent';" }, /routes\.mjs: Cannot find package 'absent'/);
    const failsInTrial = "if (process.env.LIMPET_TRIAL_CHANGES) process.exit(1); export const word = 'new';";
    await site.expectPass({ 'routes.mjs': failsInTrial }, 'started another process or a thread');
  });

  test('compiles TypeScript through tsx, whose cache and helper do not end it', async () => {
    const site = await startSite('tsx app.ts', {
      'package.json': '{ "type": "module" }',
      'app.ts': `const { word } = await import('./routes.js'); ${serve}`,
      'routes.ts': "export const word: string = 'old';",
    });
    await site.expectRefusal({ 'routes.ts': 'export const word: string = (;' }, /Error: routes\.ts: /);
    await site.expectRefusal({ 'routes.ts': 'export const word: string = (null as any).text;' }, /TypeError: /);
    const sound = "enum Words { New = 'new' } export const word: string = Words.New;";
    await site.expectPass({ 'routes.ts': sound }, 'listened, after Limpet had compiled 2 files');
  });

  test('refuses a package that is not installed, unless production can do without it', async () => {
    const site = await startSite('app.js', {
      'app.js': `require('pino')${logger} const { word } = require('./routes'); ${serve}`,
      'routes.js': "exports.word = 'old';",
    });
    const withView = "require('absent'); exports.join = (_, res) => res.render('auth/register');";
    await site.expectRefusal({ 'routes.js': withView }, /Error: routes\.js: Cannot find module 'absent'/);
    const routes = `// require('./draft');
      if (process.env.IS_DEVELOPMENT) require('./draft');
      try { require('absent'); } catch {}
      exports.word = 'new';`;
    await site.expectPass({ 'routes.js': routes, 'draft.js': 'function (' }, 'started another process');
    // The running worker has loaded routes.js, and the next version no longer does.
    const withoutRoutes = `require('pino')${logger} const word = 'new'; ${serve}`;
    await site.expectPass({ 'app.js': withoutRoutes, 'routes.js': "require('absent');" }, 'started another process');
  });
});

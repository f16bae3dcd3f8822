import { describe, test } from 'vitest';
import { logger, serve, startSite } from './trial-site.ts';

describe('the trial of a deploy on one node', () => {
  test("compiles although a preload starts a thread, and leaves out the files of a loader in the app's code", async () => {
    const site = await startSite('node -r ./agent.cjs app.js', {
      'agent.cjs': `const { Worker, isMainThread } = require('node:worker_threads');
          if (isMainThread) new Worker('', { eval: true });`,
      'app.js': `require.extensions['.jsx'] = (module) => module._compile('', module.filename);
          require('./view.jsx'); const { word } = require('./routes'); ${serve}`,
      'routes.js': "exports.word = 'old';",
      'view.jsx': '<old />',
    });
    await site.expectRefusal({ 'routes.js': "exports.word = ('new';" }, /SyntaxError: routes\.js: /);
    await site.expectPass({ 'routes.js': "exports.word = 'new';", 'view.jsx': '<new />' }, 'started another process');
  });

  test('leaves out TypeScript that the app loads through a loader without a hook for require', async () => {
    const routes = (word: string): string => `import { Word } from './types.ts'; export const word: Word = '${word}';`;
    const site = await startSite('app.mjs', {
      'package.json': '{ "type": "module" }',
      'app.mjs': `import { register } from 'tsx/esm/api'; register();
          const { word } = await import('./routes.ts'); ${serve}`,
      'routes.ts': routes('old'),
      'types.ts': 'export type Word = string;',
    });
    await site.expectPass({ 'routes.ts': routes('new') }, 'listened, after Limpet had compiled 1 file');
  });

  test("takes no alias of the app's own for a missing package", async () => {
    const app = `require('pino')${logger} process.env.NODE_PATH = __dirname; require('module')._initPaths();
      const { word } = require('routes'); ${serve}`;
    const site = await startSite('app.js', { 'app.js': `const word = 'old'; ${serve}` });
    await site.expectPass({ 'app.js': app, 'routes.js': "exports.word = 'new';" }, 'started another process');
  });
});

import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { hangMs, waitUntil } from '../../support/wait-until.ts';

type Files = Readonly<Record<string, string>>;

const packages = fileURLToPath(new URL('../../../node_modules', import.meta.url));
const logger = "({ transport: { target: 'pino/file' } });";
const serve = "process.getBuiltinModule('node:http').createServer((_, res) => res.end(word)).listen(process.env.PORT);";

/** An app on one node whose page says `old`. */
async function startSite(app: string, files: Files, env = {}) {
  const folder = temporaryFolder();
  const write = (changed: Files): void => {
    for (const [name, text] of Object.entries(changed)) writeFileSync(join(folder, name), text);
  };
  symlinkSync(packages, join(folder, 'node_modules'));
  write(files);
  const cluster = await startCluster({ app, folder, nodes: 1, env });
  const deploy = (changed: Files) => {
    write(changed);
    return runLimpet(['deploy', '--run-dir', cluster.runDir], { folder, timeoutMs: 2 * hangMs });
  };
  const page = async (): Promise<string> => (await fetch(cluster.url)).text();
  return {
    async expectRefusal(changed: Files, reason: RegExp): Promise<void> {
      expect(await deploy(changed)).toMatchObject({ code: 1, stderr: expect.stringMatching(reason) });
      expect(await page()).toBe('old');
    },
    /** Does not wait for the time in which the new version is watched. */
    async expectPass(changed: Files, reached: string): Promise<void> {
      deploy(changed).catch(() => {});
      await waitUntil(async () => (await page()) === 'new');
      expect(cluster.output()).toContain(`has run in a trial until it ${reached}`);
    },
  };
}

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

  test("takes no alias of the app's own for a missing package", async () => {
    const app = `require('pino')${logger} process.env.NODE_PATH = __dirname; require('module')._initPaths();
      const { word } = require('routes'); ${serve}`;
    const site = await startSite('app.js', { 'app.js': `const word = 'old'; ${serve}` });
    await site.expectPass({ 'app.js': app, 'routes.js': "exports.word = 'new';" }, 'started another process');
  });
});

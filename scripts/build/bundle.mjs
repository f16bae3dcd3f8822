// Bundles the built modules of all workspaces into packages/limpet/bundle (packages/worker/DESIGN.md), with their type
// declarations. It writes only changed files, and each atomically, because a cluster may be starting from them.
// `--without-maps` omits the references to source maps, which the package does not include.
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { build } from 'esbuild';
import { bundledPackages } from './bundled-packages.mjs';
import { writeDeclarations } from './write-declarations.mjs';

const { values } = parseArgs({ options: { 'without-maps': { type: 'boolean', default: false } } });

const root = fileURLToPath(new URL('../..', import.meta.url));
const face = join(root, 'packages', 'limpet');
const bundle = join(face, 'bundle');

/** The entry points of processes and threads, by their name in the bundle. */
const started = {
  cli: 'cli/dist/cli.js',
  'compile-cache': 'system/dist/compile-cache.js',
  'balancer-main': 'balancer/dist/balancer-main.js',
  relay: 'relay/dist/main.js',
  'test-runner': 'cli-base/dist/deploy-test/runner-main.js',
  'trial-compile': 'worker/dist/trial/compile-main.js',
  'backup-stage': 'service/dist/backup/stage-main.js',
  'drill-app': 'drill/dist/app.js',
  'baseline-node': 'drill/dist/compare/baseline-node.js',
};
/** The entry points that apps import. */
const { exports } = JSON.parse(readFileSync(join(face, 'package.json'), 'utf8'));
const imported = Object.values(exports)
  .filter((entry) => entry.types)
  .map((entry) => basename(entry.default, '.js'));
const modules = { ...Object.fromEntries(imported.map((name) => [name, `limpet/dist/library/${name}.js`])), ...started };

/** Dependencies stay outside the bundle, so that users can update them. bundled-packages.mjs has the exceptions. */
const registry = {
  name: 'registry',
  setup(context) {
    context.onResolve({ filter: /^[^./]/ }, ({ path, kind, importer }) => {
      // A bundled CommonJS package finds no `require` in an ES module.
      if (isBuiltin(path)) return kind === 'require-call' ? { path, namespace: 'required' } : { path, external: true };
      const isBundled =
        path.startsWith('@limpet/') ||
        bundledPackages.includes(path) ||
        importer.startsWith(join(root, 'node_modules'));
      return kind === 'entry-point' || isBundled ? null : { path, external: true };
    });
    context.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = process.getBuiltinModule('${path}');`,
    }));
  },
};

/**
 * An import of `node:http` reads all its exports. One of them is `WebSocket`, for which Node loads all of undici. So the
 * bundle takes only what it uses. The build fails if a module imports another name.
 */
const httpWithoutUndici = {
  name: 'http-without-undici',
  setup(context) {
    const names = 'Agent, createServer, get, IncomingMessage, METHODS, request, Server, ServerResponse, STATUS_CODES';
    context.onResolve({ filter: /^node:http$/ }, () => ({ path: 'http', namespace: 'builtin' }));
    context.onLoad({ filter: /^http$/, namespace: 'builtin' }, () => ({
      contents: `export const { ${names} } = process.getBuiltinModule('node:http');`,
    }));
  },
};

/**
 * The index of undici loads `fetch`, its caches and its mocks, which is a quarter of a balancer's start. Its version is pinned, so the bundle
 * names the files that the balancer uses. The build fails if it imports another name. Its clients have `dispatch`, but no `request`.
 */
const undiciClientsOnly = {
  name: 'undici-clients-only',
  setup(context) {
    const files = { buildConnector: 'core/connect', Client: 'dispatcher/client', Pool: 'dispatcher/pool' };
    const lines = Object.entries(files).map(
      ([name, file]) => `export { default as ${name} } from 'undici/lib/${file}.js';`,
    );
    context.onResolve({ filter: /^undici$/ }, ({ importer }) =>
      importer.startsWith(join(root, 'packages', 'balancer')) ? { path: 'undici', namespace: 'parts' } : null,
    );
    context.onLoad({ filter: /^undici$/, namespace: 'parts' }, () => ({ contents: lines.join('\n') }));
  },
};

const common = {
  // The bundle labels each module with its path from this folder, and the profiler reads those labels.
  absWorkingDir: root,
  bundle: true,
  platform: 'node',
  target: 'node26',
  // Node 26 has `using`, but an app's bundler and the older Node of an `--as-is` command may not parse it.
  supported: { using: false },
  sourcemap: 'linked',
  legalComments: 'none',
  plugins: [httpWithoutUndici, undiciClientsOnly, registry],
  write: false,
  logLevel: 'warning',
};
const builds = await Promise.all([
  build({
    ...common,
    entryPoints: Object.entries(modules).map(([name, path]) => ({ in: join(root, 'packages', path), out: name })),
    outdir: bundle,
    splitting: true,
    format: 'esm',
  }),
  // A trial's guards are loaded with `--require`, and an app's flags may keep Node from loading an ES module in that way.
  build({
    ...common,
    entryPoints: [join(root, 'packages/worker/dist/trial/trial.js')],
    outfile: join(bundle, 'trial.cjs'),
    format: 'cjs',
  }),
  // A command of `--as-is` may run any version of Node.
  build({
    ...common,
    entryPoints: [join(root, 'packages/worker/dist/next/next-cache-main.js')],
    outfile: join(bundle, 'next-cache.cjs'),
    format: 'cjs',
  }),
]);
const outputFiles = builds.flatMap((one) => one.outputFiles);

/** One character beyond Latin-1 makes V8 keep a whole file in two bytes for each. esbuild escapes those in strings, but not in comments. */
const toAscii = (text) =>
  text.replace(/[\u0080-\uffff]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);

function writeChanged(path, text) {
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return;
  writeFileSync(`${path}.new`, text);
  renameSync(`${path}.new`, path);
}

mkdirSync(bundle, { recursive: true });
for (const { path, text: built } of outputFiles) {
  const text = values['without-maps'] ? built.replace(/^\/\/# sourceMappingURL=.*\n?$/m, '') : built;
  writeChanged(path, toAscii(text));
}
const wanted = new Set(outputFiles.map(({ path }) => path));
for (const entry of readdirSync(bundle, { withFileTypes: true }))
  if (entry.isFile() && !wanted.has(join(bundle, entry.name))) rmSync(join(bundle, entry.name));

const declarations = imported.map((name) => `limpet/dist/library/${name}.d.ts`);
writeDeclarations(join(root, 'packages'), declarations, join(bundle, 'types'));
// Configuration files refer to the schema by its path in the installed package.
writeChanged(join(root, 'config.schema.json'), readFileSync(join(face, 'config.schema.json'), 'utf8'));

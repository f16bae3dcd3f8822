import { hash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { configDefaults, defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { hangMs } from './test/support/wait-until.ts';

// What the tests trust must not depend on this machine's NODE_EXTRA_CA_CERTS. Only
// commands that reach the npm registry get the variable back (`registryEnv` in test/support/command.ts).
process.env.LIMPET_TEST_REGISTRY_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? '';
delete process.env.NODE_EXTRA_CA_CERTS;

// On macOS the temporary folder is named through a link, and its path leaves no room for those of sockets.
const temporary = realpathSync(tmpdir());
process.env.TMPDIR = temporary.length > 40 ? realpathSync('/tmp') : temporary;

/** Node itself loads the built packages. Vitest would transform them again for each test file, and their counts of coverage would fit no source map. */
const server = { deps: { external: [/\/packages\/[^/]+\/(dist|bundle)\//] } };

/** These scripts build first. Any other run of unit tests reads the source, so that it needs no build after an edit. */
const script = process.env.npm_lifecycle_event ?? '';
const isJustBuilt = ['test', 'test:all', 'coverage'].includes(script);

/** Replaces a package's source file by its built one, in the imports of the files in `folder`. That saves transforming it. */
const builtSources = (folder: string): Plugin => ({
  name: 'built-sources',
  enforce: 'pre',
  resolveId(source, importer) {
    if (!importer?.startsWith(join(import.meta.dirname, folder)) || !source.startsWith('.')) return null;
    const file = resolve(dirname(importer), source);
    const built = file.replace(/(\/packages\/[^/]+)\/src\/(.+)\.ts$/, '$1/dist/$2.js');
    return built !== file && existsSync(built) ? built : null;
  },
});

/**
 * The signs of a file that fakes, watches or changes what a whole process shares: timers, clocks, modules, globals, the events of `process`,
 * and the schema that `session()` has declared. Whatever an earlier file has left running would meet it, so it gets a process of its own.
 */
const processWide =
  /\bvi\s*\.(?!fn\b|waitFor\b|waitUntil\b)|\bglobalThis\b|\bprocess\.(on|once|chdir|getActiveResourcesInfo)\(|\bonce\(process,|\bschema: \d/;

/** The test files in this folder that show these signs. A file with another suffix has its own process anyway. */
const findTests = (folder: string, signs: RegExp): string[] =>
  readdirSync(join(import.meta.dirname, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory())
      return /^(node_modules|dist|bundle|fixtures)$/.test(entry.name) ? [] : findTests(path, signs);
    const isPlainTest = /(?<!\.more|\.long)\.test\.ts$/.test(path);
    return isPlainTest && signs.test(readFileSync(join(import.meta.dirname, path), 'utf8')) ? [path] : [];
  });

/** The tests of these folders in test/external need more than CI has, such as a browser or the npm registry. Each is a part of `npm run test:all`. */
const ownParts = ['backends', 'browser', 'frameworks', 'operator', 'package', 'service'];

/** What is prepared once for all test files of a project. */
const globalSetups: Readonly<Record<string, string>> = {
  'first-server': 'test/external/service/prepare.ts',
  operator: 'test/external/operator/install.ts',
  service: 'test/external/service/prepare.ts',
};

/** A test file belongs to the first project that includes it. contributing/README.md says which command runs which project. */
const projects = [
  { name: 'first-server', include: ['test/external/service/*.more.test.ts'] },
  ...ownParts.map((name) => ({
    name,
    include: [`test/external/${name}/**/*.test.ts`],
    isUnit: false,
    isShared: false,
  })),
  { name: 'long', include: ['{test,packages/*/src}/**/*.long.test.ts'] },
  { name: 'more', include: ['{test,packages/*/src}/**/*.more.test.ts', ...findTests('test/http', processWide)] },
  { name: 'http', include: ['test/http/**/*.test.ts'], isShared: true },
  // Vitest can mock and reset only the modules that it has transformed, so these always read the source.
  { name: 'mocked', include: findTests('packages', /\bvi\.(mock|resetModules)\(/), isUnit: true },
  { name: 'isolated', include: ['packages', 'test'].flatMap((folder) => findTests(folder, processWide)), isUnit: true },
  {
    name: 'unit',
    include: ['packages/*/src/**/*.test.ts', 'test/{repository,sim}/**/*.test.ts'],
    isUnit: true,
    isShared: true,
  },
  { name: 'cluster', include: ['test/**/*.test.ts'], isShared: true },
];

/** Vitest begins with the largest files. A short file that plays generated cases takes minutes, and would keep one worker busy at the end. */
class GeneratedFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isGenerated = ({ moduleId }: TestSpecification): number =>
      Number(/\/generated\/|\/(?:coding-spellings|corpus|fuzz|matrix)\.long\./.test(moduleId));
    return (await super.sort(files)).sort((a, b) => isGenerated(b) - isGenerated(a));
  }
}

/** Vitest's own shuffle mixes the projects. It starts a new process at each change of project, so few files would meet in one. */
class ShuffledInProjects extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { root, sequence } = this.ctx.config;
    const seed = sequence.seed ?? Date.now();
    this.ctx.logger.log(`The files are shuffled with --sequence.seed=${seed}`);
    const placeOf = ({ project, moduleId }: TestSpecification): string =>
      `${project.name} ${hash('sha1', `${seed} ${relative(root, moduleId)}`)}`;
    return files.toSorted((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1));
  }
}

/** Vitest ignores this flag if the configuration names a sequencer. */
const isShuffled = process.argv.some((word) => /^--sequence\.shuffle(\.files)?(=true)?$/.test(word));

export default defineConfig({
  test: {
    // More clusters than processors would slow each other down until the product's own time limits pass.
    maxWorkers: Math.min(4, availableParallelism()),
    sequence: { sequencer: isShuffled ? ShuffledInProjects : GeneratedFirst },
    teardownTimeout: 20_000,
    // Outside CI, Vitest would write a missing snapshot and pass, even if the snapshot's path is wrong. `--update` still writes them.
    update: 'none',
    projects: projects.map(({ name, include, isUnit = false, isShared = false }, at) => ({
      plugins:
        name === 'mocked' || (name === 'unit' && !isJustBuilt)
          ? []
          : [builtSources(isUnit && !isJustBuilt ? 'test' : '.')],
      test: {
        name,
        include,
        exclude: [
          ...configDefaults.exclude,
          'test/fixtures/**',
          ...projects.slice(0, at).flatMap((one) => one.include),
        ],
        server,
        pool: 'forks',
        // Files that share a process import each module once. They must leave no global state behind.
        isolate: !isShared,
        globalSetup: globalSetups[name] ?? [],
        setupFiles: [
          'test/support/long-waits.ts',
          'test/support/property-seed.ts',
          ...(script === 'coverage' ? ['test/support/coverage-counts/setup.ts'] : []),
          ...(name === 'unit' ? [] : ['test/support/setup.ts']),
        ],
        expect: { poll: { timeout: hangMs } },
        testTimeout: (isUnit || isShared ? 2 : 10) * hangMs,
        hookTimeout: 2 * hangMs,
      },
    })),
  },
});

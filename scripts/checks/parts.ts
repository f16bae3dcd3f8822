import type { Program } from './programs.ts';

/** One check that `npm run test:all -- <name>` runs alone. */
export interface Part {
  readonly about: string;
  /** A line for bash. `$OUT` is a folder for its files. The line selects tests by project and folder, never by name. */
  readonly command: string;
  /** The command ends in vitest, whose tests are counted one by one. */
  readonly isVitest?: boolean;
  readonly needs?: readonly Program[];
  /** A line for bash. If it fails, this machine cannot run the part, which is skipped with that output as the reason. */
  readonly probe?: string;
  /** The major version of Node that is first in PATH. */
  readonly node?: number;
  /** It only computes, so it runs beside the other parts, with the lowest priority. */
  readonly isBackground?: boolean;
}

const vitest = 'node node_modules/vitest/vitest.mjs run';

const project = (name: string, about: string, needs: readonly Program[] = []): Part => ({
  about,
  command: `${vitest} --project ${name}`,
  isVitest: true,
  needs,
});

/** The folders of the tests that depend on the version of Node, because Limpet hooks into its loaders and servers. */
const nodeFolders = 'test/node-versions/ test/parity/';

/** What `.ci/run` runs. */
export const ciParts: Readonly<Record<string, Part>> = {
  audit: { about: 'known vulnerabilities of the dependencies', command: 'node scripts/checks/audit.mjs' },
  lint: { about: 'linter and format', command: 'npm run --silent lint' },
  types: { about: 'the type checker', command: 'npm run --silent typecheck' },
  readme: {
    about: 'npm start, kill, session and stop, on ports 8080 and 9090',
    command: 'bash scripts/checks/readme.sh',
  },
  test: { about: 'npm test', command: 'npm test --', isVitest: true },
  'worker-24': {
    about: "kills on Node 24, and the worker's units, which hook into Node",
    command: `${vitest} --project unit --project isolated --project cluster packages/worker/ test/node-versions/`,
    isVitest: true,
    node: 24,
  },
  seeds: { about: 'a short simulation', command: 'node test/sim/dist/main.js --seeds 200', isBackground: true },
  more: project('more --project http', 'kills, stops, deploys, unchanged apps, Redis and hostile HTTP', [
    'redis-server',
    'memcached',
  ]),
};

/** What `npm run test:all` runs. */
export const otherParts: Readonly<Record<string, Part>> = {
  simulation: {
    about: '2,000 seeds, in which every fault meets every moment',
    command: 'node test/sim/dist/main.js --seeds 2000 --cells',
    isBackground: true,
  },
  mutants: {
    about: 'the simulator detects each broken rule',
    command: 'node test/sim/dist/main.js --mutants --known test/sim/mutants/seeds.json --report $OUT/mutants.md',
    isBackground: true,
  },
  conformance: {
    about: 'raw requests through the balancer, and through other proxies beside it',
    command: 'npx tsx scripts/conformance.ts --against',
    needs: ['nginx', 'haproxy'],
    isBackground: true,
  },
  long: project('long', 'operations, limits, tools, slow failures and malformed requests', [
    'nginx',
    'promtool',
    'redis-server',
    'memcached',
    'tmux',
    'ip',
  ]),
  backends: project('backends', 'Tomcat, Jetty, PHP and Django', ['tomcat', 'jetty', 'php', 'django-admin']),
  browser: project('browser', 'the dashboard, and open tabs through deploys, in Chromium', ['chromium', 'nginx']),
  package: project('package', 'the package, and the commands of the manual; needs the npm registry', ['curl']),
  operator: project('operator', 'an app under pm2-runtime and under Limpet; needs the npm registry'),
  frameworks: project('frameworks', 'apps of real frameworks; needs the npm registry', ['chromium']),
  careful: {
    about: 'the retries in the careful lane',
    command: `LIMPET_LANE=careful ${vitest} test/retries/`,
    isVitest: true,
  },
  'freed-memory': {
    about: "HTTP/2, with an allocator that overwrites what is freed, so that Node's use of it shows",
    command: `GLIBC_TUNABLES=glibc.malloc.tcache_count=0:glibc.malloc.mxfast=0:glibc.malloc.perturb=165 ${vitest} packages/balancer/src/http2/ test/http/http2/`,
    isVitest: true,
  },
  drill: { about: '25 kills under load', command: 'node bin/limpet.js drill --kills 25 --rate 300 --seconds 600' },
  systemd: {
    ...project(
      'service --maxWorkers 1',
      'the pages for production and deploys, on a booted Debian; needs root and the npm registry',
      ['debootstrap'],
    ),
    probe: 'scripts/checks/test-host.sh probe',
  },
  'test-24': { about: 'npm test on Node 24', command: 'npm test --', isVitest: true, node: 24 },
  'node-22': {
    about: 'kills, starts and unchanged apps on Node 22',
    command: `${vitest} ${nodeFolders}`,
    isVitest: true,
    node: 22,
  },
  'node-24': {
    about: 'starts and unchanged apps on Node 24, without the tests that test-24 runs',
    command: `${vitest} --project more --project long ${nodeFolders}`,
    isVitest: true,
    node: 24,
  },
  'node-26': {
    about: 'kills, starts and unchanged apps on Node 26, and HTTP in the careful lane',
    command: `LIMPET_TEST_LANE=careful LIMPET_FUZZ_CASES=2500 ${vitest} ${nodeFolders} test/http/`,
    isVitest: true,
    node: 26,
  },
};

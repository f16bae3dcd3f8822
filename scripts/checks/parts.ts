import { availableParallelism } from 'node:os';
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
  /** The next parts start without waiting for this one. For a part that uses about one processor, and no fixed port. */
  readonly isBackground?: boolean;
}

const vitest = 'node node_modules/vitest/vitest.mjs run';

/** Each process would otherwise compile Limpet and its app anew, for a cache in its own run directory. `npm test` covers that default. */
const sharedCompileCache = 'NODE_COMPILE_CACHE="$PWD/$OUT/compile-cache"';

const project = (name: string, about: string, needs: readonly Program[] = []): Part => ({
  about,
  command: `${vitest} --project ${name}`,
  isVitest: true,
  needs,
});

/** A project that installs packages. */
const withRegistry = (name: string, about: string, needs: readonly Program[] = []): Part =>
  project(name, `${about}; needs the npm registry`, needs);

/** What `.ci/run` runs. */
export const ciParts: Readonly<Record<string, Part>> = {
  'first-server': {
    ...withRegistry('first-server', 'an install, pushes, a second site and a reboot, under systemd', ['debootstrap']),
    probe: 'scripts/checks/test-host.sh probe && node test/external/service/prepare.ts',
    isBackground: true,
  },
  audit: {
    about: 'known vulnerabilities of the dependencies',
    command: 'node scripts/checks/audit.mjs',
  },
  lint: { about: 'linter and format', command: 'npm run --silent lint' },
  types: { about: 'the type checker', command: 'npm run --silent typecheck' },
  unused: { about: 'files, exports and class members that nothing uses', command: 'npm run --silent unused' },
  seeds: { about: 'a short simulation', command: 'node test/sim/dist/main.js --seeds 200' },
  readme: {
    about: 'npm start, kill, session and stop, on ports 8080 and 9090',
    command: 'bash scripts/checks/readme.sh',
  },
  macos: {
    about: 'the quick start and a test of a cluster, under the imitation of macOS',
    command: `export NODE_OPTIONS="--require=\\"$PWD/test/fixtures/platforms/as-macos.cjs\\"" && bash scripts/checks/readme.sh && ${vitest} --project cluster test/failover/supervisor/`,
    isVitest: true,
  },
  test: { about: 'npm test', command: 'npm test --', isVitest: true },
  http: project('http', 'the duties of a proxy, and hostile HTTP'),
  more: {
    about: 'kills, stops, deploys, pushes, unchanged apps and Redis',
    // These tests often wait, so one file for each processor would leave the processors idle.
    command: `${sharedCompileCache} ${vitest} --project more --maxWorkers=${Math.min(4, 2 * availableParallelism())}`,
    isVitest: true,
    needs: ['redis-server', 'memcached'],
  },
};

/** What `npm run test:all` runs. */
export const otherParts: Readonly<Record<string, Part>> = {
  long: project('long', 'operations, limits, tools, slow failures and malformed requests', [
    'nginx',
    'promtool',
    'redis-server',
    'memcached',
    'tmux',
    'curl',
    'jq',
    'ip',
  ]),
  simulation: {
    about: '2,000 seeds, in which every fault meets every moment',
    command: 'node test/sim/dist/main.js --seeds 2000 --cells',
  },
  conformance: {
    about: 'raw requests through the balancer, and through other proxies beside it',
    command: 'node scripts/checks/conformance.ts --against',
    needs: ['nginx', 'haproxy'],
  },
  systemd: {
    about: 'the pages for production and deploys, on a booted Debian; needs root, micromamba and the npm registry',
    command: `${vitest} --project service`,
    isVitest: true,
    needs: ['debootstrap', 'chromium', 'redis-server'],
    probe: 'scripts/checks/test-host.sh probe',
  },
  package: withRegistry('package', 'the package, and the commands of the manual', ['curl']),
  operator: withRegistry('operator', 'an app under pm2-runtime and under Limpet', ['redis-server']),
  frameworks: withRegistry('frameworks', 'apps of real frameworks', ['chromium']),
  mutants: {
    about: 'the simulator detects each broken rule',
    command: 'node test/sim/dist/main.js --mutants --known test/sim/mutants/seeds.json --report $OUT/mutants.md',
  },
  backends: project('backends', 'Tomcat, Jetty, PHP and Django', [
    'tomcat',
    'jetty',
    'php',
    'django-admin',
    'gunicorn',
  ]),
  browser: project('browser', 'the dashboard, and open tabs through deploys, in Chromium', ['chromium', 'nginx']),
  careful: {
    about: 'the retries in the careful lane',
    command: `LIMPET_LANE=careful ${vitest} test/failover/retries/`,
    isVitest: true,
  },
  'freed-memory': {
    about: "HTTP/2, with an allocator that overwrites what is freed, so that Node's use of it shows",
    command: `GLIBC_TUNABLES=glibc.malloc.tcache_count=0:glibc.malloc.mxfast=0:glibc.malloc.perturb=165 ${vitest} packages/balancer/src/http2/ test/http/http2/ test/http/streams/generated-bodies`,
    isVitest: true,
  },
  'careful-http': {
    about: 'HTTP in the careful lane',
    command: `LIMPET_TEST_LANE=careful LIMPET_FUZZ_CASES=2500 ${vitest} $(find test/http -name '*.test.ts' ! -path '*/streams/*.long.*')`,
    isVitest: true,
  },
};

import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { JobStatus } from '@limpet/supervisor';
import { expect } from 'vitest';
import {
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { hangMs, statusEveryMs, waitUntil } from '../../support/wait-until.ts';

const noteOf = (release: string): string => `const fs = require('node:fs');
const note = (what) => fs.appendFileSync(process.env.SITE + '/notes', what + ' ${release} ' + process.pid + '\\n');`;

const soundApp = "require('node:http').createServer((_, res) => res.end()).listen(process.env.PORT);";

/** `worker` ends at a signal, and `report` by itself. Both first wait while the file `hold` exists. Any other ends at a signal, without a note. */
const jobOf = (release: string): string => `${noteOf(release)}
const [, , name, code] = process.argv;
const end = () => setInterval(() => fs.existsSync(process.env.SITE + '/hold') || process.exit(note(name + ' ends') ?? Number(code ?? 0)), 20);
process.once(process.env.SIGNAL ?? 'SIGTERM', () => name === 'worker' ? end(note('worker closes')) : process.exit(1));
console.log('hello from', process.env.LIMPET_APP_VERSION);
note(name + ' begins');
if (name !== 'report') setInterval(() => {}, 1000);
else end();`;

/** The shell stays as the parent of Node, and ends before it at a signal. */
export const workerLine = 'node job.cjs worker; exit $?';

/** An app in release folders behind `current`, whose jobs note what they do. */
export class JobSite {
  readonly folder = temporaryFolder();
  #seen = 0;

  constructor() {
    this.release('one');
  }

  /** Writes a release, and points `current` to it. With `migrates`, the app notes its start. */
  release(name: string, { isBroken = false, migrates = false } = {}): void {
    const [release, current] = [join(this.folder, name), join(this.folder, 'current')];
    mkdirSync(release);
    const app = isBroken ? "throw new Error('no database');" : soundApp;
    writeFileSync(join(release, 'app.cjs'), `${noteOf(name)}\n${migrates ? "note('app migrates');" : ''}\n${app}`);
    writeFileSync(join(release, 'job.cjs'), jobOf(name));
    rmSync(current, { force: true });
    symlinkSync(release, current);
  }

  /** Writes the configuration file. */
  list(...job: readonly string[]): void {
    writeFileSync(join(this.folder, 'limpet.config.json'), JSON.stringify({ job, killTimeout: '1m' }));
  }

  /** `hasReleaseConfig`: each release has its own configuration file, in place of the one that `list` writes. */
  start({
    env,
    flags = [],
    hasReleaseConfig = false,
    ...options
  }: SpawnedClusterOptions & { hasReleaseConfig?: boolean } = {}): Promise<SpawnedCluster> {
    const { folder } = this;
    return startCluster({
      folder,
      app: 'app.cjs',
      nodes: 2,
      flags: hasReleaseConfig ? flags : ['--config', join(folder, 'limpet.config.json'), ...flags],
      env: { SITE: folder, ...env },
      through: (command) => ['sh', '-c', 'cd current && exec "$@"', '-', ...command],
      ...options,
    });
  }

  hold(): void {
    writeFileSync(join(this.folder, 'hold'), '');
  }

  letGo(): void {
    rmSync(join(this.folder, 'hold'));
  }

  /** Expects exactly these notes since the last call, and returns the pid of the last. */
  async next(...expected: readonly [string, ...string[]]): Promise<number> {
    const file = join(this.folder, 'notes');
    const read = () => (existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(this.#seen, -1) : []);
    await waitUntil(() => read().length >= expected.length, { what: expected.join() });
    const fresh = read();
    this.#seen += fresh.length;
    expect(fresh.map((line) => line.replace(/ \d+$/, ''))).toEqual(expected);
    return Number(fresh.at(-1)?.split(' ').at(-1));
  }
}

/** The notes of a worker that is replaced. */
export const replaced = (from: string, to: string): readonly [string, ...string[]] => [
  `worker closes ${from}`,
  `worker ends ${from}`,
  `worker begins ${to}`,
];

/** Waits until the status of this job has these fields. */
export async function expectJob(
  cluster: SpawnedCluster,
  id: string,
  some: Partial<Record<keyof JobStatus, unknown>>,
): Promise<void> {
  const read = async () => (await cluster.status()).jobs?.find((job) => job.id === id);
  await expect.poll(read, { timeout: hangMs, interval: statusEveryMs }).toMatchObject(some);
}

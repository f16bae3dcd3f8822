import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { join, relative, sep } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Status } from '@limpet/supervisor';
import { pointLink, realOf } from '../service/changes.ts';
import { readServices, type Service, startArguments, stateFolderOf } from '../service/installed-services.ts';
import { tryProgram } from '../service/machine.ts';

const pollMs = 200;

/** A cluster that gives one of these answers cannot take a deploy. */
const absentCodes: readonly unknown[] = ['LIMPET_NO_CLUSTER', 'LIMPET_UNSUPERVISED', 'LIMPET_OTHER_VERSION'];

/** The folder with the repository and the releases, and the cluster that serves them. Each release is asked through its own Limpet. */
export class PushSite {
  readonly folder: string;
  readonly current: string;
  /** Undefined if a person has set the folder up. */
  readonly service: Service | undefined;

  constructor(folder: string) {
    this.folder = folder;
    this.current = join(folder, 'current');
    this.service = readServices().find(({ name }) => realOf(stateFolderOf(name)) === folder);
  }

  /** Runs a program in a release, without git's variables, which would lead the build's own git to the bare repository. */
  run(folder: string, [file = '', ...args]: readonly string[], options: SpawnSyncOptions = {}) {
    const variables = Object.entries(process.env).filter(([name]) => !/^GIT_(?:DIR|PUSH_OPTION_\w+)$/.test(name));
    const env = { ...Object.fromEntries(variables), PWD: folder, ...options.env };
    return spawnSync(file, args, { cwd: folder, stdio: ['ignore', 'inherit', 'inherit'], ...options, env });
  }

  limpet(folder: string, words: readonly string[], stdout: 'inherit' | 'pipe' = 'inherit') {
    const env = this.service === undefined ? {} : { LIMPET_RUN_DIR: this.service.runDir };
    const stdio: SpawnSyncOptions['stdio'] = ['ignore', stdout, 'inherit'];
    return this.run(folder, [join(folder, 'node_modules/.bin/limpet'), ...words], { env, stdio, maxBuffer: 2 ** 28 });
  }

  /** A deploy does not read the files that Limpet's own options name, but the next start does. */
  canStart(release: string): boolean {
    const given = this.service === undefined ? [] : startArguments({ start: { ...this.service.start, rest: [] } });
    return this.limpet(release, ['check', ...given], 'pipe').status === 0;
  }

  /** Whether systemd is stopping or starting the service, and no start has failed. */
  #isRestarting(): boolean {
    if (this.service === undefined) return false;
    const { output } = tryProgram([
      'systemctl',
      'show',
      '-p',
      'ActiveState,Job,Result',
      `${this.service.name}.service`,
    ]);
    return /^(?:Job=\d|ActiveState=(?:de)?activating)/m.test(output) && /^Result=(?:success|signal)$/m.test(output);
  }

  /** Waits for the end of a restart, and asks with the Limpet of `release`. Null if no cluster serves that could take that release. */
  async askStatus(release = this.current): Promise<Status | 'unknown' | null> {
    for (;;) {
      while (this.#isRestarting()) await sleep(pollMs);
      const lines = String(this.limpet(release, ['status', '--json'], 'pipe').stdout ?? '').split('\n');
      if (this.#isRestarting()) continue;
      // A configuration file may print lines of its own.
      const answer = JSON.parse(lines.findLast((line) => line.startsWith('{"')) ?? '{}');
      if (absentCodes.includes(answer.error?.code) || answer.view === null) return null;
      return answer.view === undefined ? 'unknown' : answer;
    }
  }

  /** The release of the cluster's main version. */
  releaseOf(status: Status | 'unknown' | null): string | null {
    const file = status === null || status === 'unknown' ? null : status.appFile;
    const [name = '..'] = file === null ? [] : relative(join(this.folder, 'releases'), realOf(file) ?? file).split(sep);
    return name === '..' ? null : join(this.folder, 'releases', name);
  }

  point(name: 'current' | 'previous', release: string): void {
    pointLink(join(this.folder, name), release);
  }
}

import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { basename, delimiter, dirname, join, relative, sep } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Status } from '@limpet/supervisor';
import { pointLink, realOf } from '../changes.ts';
import { isInCopy } from '../copies/limpet-copy.ts';
import { hasApp, readServices, type Service, startArguments, stateFolderOf } from '../installed-services.ts';
import { tryProgram } from '../machine.ts';
import { isInUse } from './release-record.ts';

const pollMs = 200;

/** A cluster that gives one of these answers cannot take a deploy. */
export const absentCodes: readonly unknown[] = ['LIMPET_NO_CLUSTER', 'LIMPET_UNSUPERVISED', 'LIMPET_OTHER_VERSION'];

/** The folder with the repository and the releases, and the cluster that serves them. Each release is asked through its own Limpet. */
export class PushSite {
  readonly folder: string;
  readonly current: string;
  /** Undefined if a person has set the folder up. */
  readonly service: Service | undefined;
  /** Undefined if the configuration or the environment names it. */
  readonly runDir: string | undefined;
  /** Where the commands that change the cluster print. */
  readonly #output: NodeJS.WriteStream;

  constructor(folder: string, runDir?: string, output: NodeJS.WriteStream = process.stdout) {
    this.folder = folder;
    this.current = join(folder, 'current');
    this.service = readServices().find(({ name }) => realOf(stateFolderOf(name)) === folder);
    this.runDir = this.service?.runDir ?? runDir;
    this.#output = output;
  }

  /** The balancers serve the files through the link `current`, so moving that link is the deploy. */
  get hasOnlyFiles(): boolean {
    return this.service !== undefined && !hasApp(this.service.start);
  }

  /** For a program in a release. */
  variablesIn(folder: string): NodeJS.ProcessEnv {
    return { ...process.env, PWD: folder };
  }

  run(folder: string, [file = '', ...args]: readonly string[], options: SpawnSyncOptions = {}) {
    const env = { ...this.variablesIn(folder), ...options.env };
    return spawnSync(file, args, { cwd: folder, stdio: ['ignore', 'inherit', 'inherit'], ...options, env });
  }

  /** The release's own Limpet, or the service's copy of the machine's, and the variables that lead it to the cluster. */
  limpetIn(folder: string): { readonly file: string; readonly env: NodeJS.ProcessEnv } {
    // The caller's PATH may lack the service's Node.
    const PATH = [dirname(process.execPath), process.env.PATH ?? []].flat().join(delimiter);
    const env = { PATH, ...(this.runDir !== undefined && { LIMPET_RUN_DIR: this.runDir }) };
    const command = this.service?.command;
    return { file: command && isInCopy(command) ? command : join(folder, 'node_modules/.bin/limpet'), env };
  }

  limpet(folder: string, words: readonly string[], stdout: NodeJS.WriteStream | 'pipe' = this.#output) {
    const { file, env } = this.limpetIn(folder);
    const stdio: SpawnSyncOptions['stdio'] = ['ignore', stdout, 'inherit'];
    return this.run(folder, [file, ...words], { env, stdio, maxBuffer: 2 ** 28 });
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
      if (absentCodes.includes(answer.error?.code) || (answer.view === null && !this.hasOnlyFiles)) return null;
      return answer.view === undefined ? 'unknown' : answer;
    }
  }

  /** The release of the cluster's main version. */
  releaseOf(status: Status | 'unknown' | null): string | null {
    if (status === null || status === 'unknown') return null;
    if (this.hasOnlyFiles) return realOf(this.current);
    const file = status.appFile;
    const [name = '..'] = file === null ? [] : relative(join(this.folder, 'releases'), realOf(file) ?? file).split(sep);
    return name === '..' ? null : join(this.folder, 'releases', name);
  }

  /** Points the link to the release, and runs a command of Limpet there. The verdict is what the cluster serves afterwards, because it may be restarted. */
  async switchTo(
    release: string,
    commandFor: (status: Status | 'unknown') => readonly string[],
    say: (line: string) => void,
  ): Promise<'serves' | 'installed' | 'rejected' | 'unknown'> {
    const before = await this.askStatus(release);
    this.point('current', release);
    if (before === null) {
      say(
        'No cluster can run this release now. It is installed, and will be served from the next start: restart the service.',
      );
      return 'installed';
    }
    if (this.hasOnlyFiles) {
      // The release's configuration file may name other folders, and other files to withhold.
      if (this.limpet(this.current, ['reload']).status !== 0) return 'rejected';
      say(`The site now serves the files of ${basename(release)}.`);
      return 'serves';
    }
    if (this.limpet(this.current, commandFor(before)).status === 0) return 'serves';
    for (;;) {
      const status = await this.askStatus();
      if (status === null || status === 'unknown') return 'unknown';
      if (status.rollout !== null && isInUse(release)) await sleep(pollMs);
      else if (this.releaseOf(status) !== release) return 'rejected';
      else {
        say('The deploy was interrupted, but the cluster now serves the new release.');
        return 'serves';
      }
    }
  }

  point(name: 'current' | 'previous', release: string): void {
    pointLink(join(this.folder, name), release);
  }
}

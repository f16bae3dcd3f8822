import { type SpawnSyncOptions, spawnSync } from 'node:child_process';
import { basename, delimiter, dirname, join, relative, sep } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Invocation } from '@limpet/cli-base/line/command';
import type { ReleaseLink, Settings } from '@limpet/config';
import type { Status } from '@limpet/supervisor';
import { isInCopy } from '../copies/limpet-copy.ts';
import { pointLink, realOf, statOf } from '../machine/changes.ts';
import { tryProgram } from '../machine/machine.ts';
import { hasApp, readServices, type Service, startArguments, stateFolderOf } from '../records/installed-services.ts';
import { foldersUpTo, readAppDir } from '../releases/app-dir.ts';
import { appDirOf, appFolderOf } from '../releases/release-record.ts';
import { parseResult } from '../target/run-as-user.ts';
import { configFlagsOf } from './release-app.ts';

const ownCommand = 'node_modules/.bin/limpet';
const pollMs = 200;
/** An app may take any time to start, or hang. */
const startMsMax = 60_000;

/** Null: no cluster serves. `unknown`: it does not answer. */
export type ClusterStatus = Status | 'unknown' | null;

/** Deploys with these arguments of `limpet deploy`. `unsupported`: the supervisor cannot move the link, and nothing was done. */
export type DeployRelease = (
  call: Invocation,
  release: ReleaseLink,
  words: readonly string[],
) => Promise<'done' | 'failed' | 'unsupported'>;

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
  /** Where the next release has the app. Empty for its top. */
  readonly appDir: string;
  readonly say: (line: string) => void;
  readonly #call: Invocation;
  /** Where the commands that change the cluster print. */
  readonly #output: NodeJS.WriteStream;
  #waitsUntilMs: number | undefined;

  /** `call` is the command that works on the site. With `--json`, all progress goes to standard error. */
  constructor(folder: string, call: Invocation, runDir?: string) {
    this.folder = folder;
    this.current = join(folder, 'current');
    this.service = readServices().find(({ name }) => realOf(stateFolderOf(name)) === folder);
    this.runDir = this.service?.runDir ?? runDir;
    this.appDir = (this.service === undefined ? readAppDir(call) : this.service.appDir) ?? '';
    const asJson = call.flags.has('--json');
    const { screen } = call;
    const say = asJson ? screen.err : screen.out;
    const lines = (all: readonly string[]): void => {
      for (const line of all) say(line);
    };
    this.#call = { ...call, screen: { ...screen, out: say, lines } };
    [this.say, this.#output] = [say, asJson ? process.stderr : process.stdout];
  }

  /** The command as if it had been typed in the app's folder of the release, with only the flags that lead it to the cluster. */
  callIn(release: string): Invocation {
    const flags = new Map(configFlagsOf(this.service));
    if (this.runDir !== undefined) flags.set('--run-dir', [this.runDir]);
    const folder = appFolderOf(release);
    return { ...this.#call, flags, environment: this.variablesIn(folder), folder };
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
  limpetIn(release: string): { readonly file: string; readonly env: NodeJS.ProcessEnv } {
    // The caller's PATH may lack the service's Node.
    const PATH = [dirname(process.execPath), process.env.PATH ?? []].flat().join(delimiter);
    const env = { PATH, ...(this.runDir !== undefined && { LIMPET_RUN_DIR: this.runDir }) };
    const command = this.service?.command;
    if (command && isInCopy(command)) return { file: command, env };
    // A workspace has the packages of its members at its root.
    const files = foldersUpTo(release, appDirOf(release)).map((folder) => join(folder, ownCommand));
    return { file: files.find(statOf) ?? join(release, ownCommand), env };
  }

  limpet(
    release: string,
    words: readonly string[],
    stdout: NodeJS.WriteStream | 'pipe' = this.#output,
    stderr: 'inherit' | 'ignore' = 'inherit',
  ) {
    const { file, env } = this.limpetIn(release);
    const stdio: SpawnSyncOptions['stdio'] = ['ignore', stdout, stderr];
    return this.run(appFolderOf(release), [file, ...words], { env, stdio, maxBuffer: 2 ** 28 });
  }

  /** A deploy does not read the files that Limpet's own options name, but the next start does. `warns`: it would skip a bad line. */
  checkStart(release: string): 'passes' | 'warns' | 'fails' {
    if (this.limpet(release, ['check', ...this.#startWords], 'pipe').status === 0) return 'passes';
    return this.readSettings(release) === undefined ? 'fails' : 'warns';
  }

  /** Those of a start in the release. Undefined if it would fail. */
  readSettings(release: string): Settings | undefined {
    return this.#readJson(release, ['check', ...this.#startWords], 'ignore').settings;
  }

  /** The service's arguments of `limpet start`, without those of the app. */
  get #startWords(): readonly string[] {
    return this.service === undefined ? [] : startArguments({ start: { ...this.service.start, rest: [] } });
  }

  #readJson(release: string, [command = '', ...words]: readonly string[], stderr: 'inherit' | 'ignore' = 'inherit') {
    return parseResult(String(this.limpet(release, [command, '--json', ...words], 'pipe', stderr).stdout ?? ''));
  }

  /** What systemd is doing with the service. It goes on starting one that is `failing`. */
  #readState(): 'steady' | 'failing' | 'starting' | 'restarting' {
    if (this.service === undefined) return 'steady';
    const unit = `${this.service.name}.service`;
    const { output } = tryProgram(['systemctl', 'show', '-p', 'ActiveState,SubState,Job,Result', unit]);
    if (!/^(?:Job=\d|ActiveState=(?:de)?activating)/m.test(output)) return 'steady';
    if (!/^Result=(?:success|signal)$/m.test(output)) return 'failing';
    return /^SubState=start$/m.test(output) ? 'starting' : 'restarting';
  }

  /** Resolves with whether the service is in order. If it is not, waiting is useless, because this push may be its repair. */
  async #waitForRestart(): Promise<boolean> {
    for (let isFirst = true; ; isFirst = false) {
      const state = this.#readState();
      if (state === 'steady' || state === 'failing') return state === 'steady';
      this.#waitsUntilMs ??= performance.now() + startMsMax;
      if (state === 'starting' && performance.now() > this.#waitsUntilMs) return false;
      if (isFirst) this.say(`Waiting for systemd, which is stopping or starting ${this.service?.name}.`);
      await sleep(pollMs);
    }
  }

  /** Waits for the end of a restart, and asks with the Limpet of `release`. Null if no cluster serves that could take that release. */
  async askStatus(release = this.current): Promise<ClusterStatus> {
    for (;;) {
      const isInOrder = await this.#waitForRestart();
      const answer = this.#readJson(release, ['status']);
      if (isInOrder && this.#readState() !== 'steady') continue;
      if (absentCodes.includes(answer.error?.code) || (answer.view === null && !this.hasOnlyFiles)) return null;
      if (answer.view !== undefined) return answer;
      return isInOrder ? 'unknown' : null;
    }
  }

  /** The status when no deploy is under way. Prints `notice` if it has to wait for one. */
  async waitForDeploy(release: string, notice?: string): Promise<ClusterStatus> {
    for (let isFirst = true; ; isFirst = false) {
      const status = await this.askStatus(release);
      if (status === null || status === 'unknown' || status.rollout === null) return status;
      if (isFirst && notice !== undefined) this.say(notice);
      await sleep(pollMs);
    }
  }

  /** The release of the cluster's main version. */
  releaseOf(status: ClusterStatus): string | null {
    if (status === null || status === 'unknown') return null;
    if (this.hasOnlyFiles) return realOf(this.current);
    const file = status.appFile;
    const [name = '..'] = file === null ? [] : relative(join(this.folder, 'releases'), realOf(file) ?? file).split(sep);
    return name === '..' ? null : join(this.folder, 'releases', name);
  }

  /**
   * Makes the release the current one. With a running app, the supervisor moves the link when the deploy has succeeded. The verdict is
   * what the cluster serves afterwards, because it may be restarted.
   */
  async switchTo(
    release: string,
    commandFor: (status: Status | 'unknown') => readonly string[],
    deploy: DeployRelease,
  ): Promise<'serves' | 'installed' | 'rejected' | 'unknown'> {
    const [linked, before] = [realOf(this.current), await this.askStatus(release)];
    if (before === null) {
      this.point('current', release);
      this.say(
        'No cluster can run this release now. It is installed, and will be served from the next start: restart the service.',
      );
      return 'installed';
    }
    if (this.hasOnlyFiles) {
      this.point('current', release);
      this.reloadFiles();
      return 'serves';
    }
    const [command = '', ...words] = commandFor(before);
    let result =
      command === 'deploy' ? await deploy(this.callIn(release), { link: this.current, folder: release }, words) : null;
    // The supervisor of another Limpet knows a release only through the link.
    const isMovedFirst = result === 'unsupported';
    if (isMovedFirst) this.point('current', release);
    if (isMovedFirst || result === null)
      result = this.limpet(isMovedFirst ? this.current : release, [command, ...words]).status === 0 ? 'done' : 'failed';
    if (result === 'failed') {
      const after = await this.waitForDeploy(release);
      const isCommitted = !isMovedFirst && linked !== release && realOf(this.current) === release;
      if (!isCommitted && this.releaseOf(after) !== release) {
        if (isMovedFirst && linked !== null) this.point('current', linked);
        return after === null || after === 'unknown' ? 'unknown' : 'rejected';
      }
      this.say(`The deploy was interrupted, but ${basename(release)} is now the current release.`);
    }
    this.point('current', release);
    return 'serves';
  }

  /** For a site of files whose link has moved. The release's configuration file may name other folders, and other files to withhold. */
  reloadFiles(): void {
    const isReloaded = this.limpet(this.current, ['reload']).status === 0;
    this.say(`The site now serves the files of ${basename(realOf(this.current) ?? '')}.`);
    if (!isReloaded) this.say('warning: the site keeps its former settings until limpet reload succeeds.');
  }

  point(name: 'current' | 'previous', release: string): void {
    const link = join(this.folder, name);
    if (realOf(link) !== release) pointLink(link, release);
  }
}

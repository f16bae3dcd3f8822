import { resolve } from 'node:path';
import type { Status } from '@limpet/supervisor';
import { Rng } from '../../sim/machine/rng.ts';
import { limpetBin, type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { type CommandResult, runCommand } from '../../support/command.ts';
import { killAll } from '../../support/processes.ts';
import { fetchAdmin } from '../../support/status.ts';
import { hangMs, spanOf, statusEveryMs, waitUntil } from '../../support/wait-until.ts';
import { History } from './history.ts';
import { type OperationName, type PlannedCommand, planCommand, writeApp } from './operations.ts';
import { describePlan, drawPlan, type OperationsPlan, type PlannedStep } from './plan.ts';
import { downloadBytes, Traffic, type TrafficUser } from './traffic.ts';

/** `LIMPET_TEST_CLONE` names another built clone to test in place of this one. */
const clone = process.env['LIMPET_TEST_CLONE'];
const bin = clone === undefined ? limpetBin : resolve(clone, 'packages/limpet/bin/limpet.js');

export interface SeedResult {
  /** What was wrong. */
  readonly findings: readonly string[];
  /** The plan, the commands and the cluster's output, to explain the findings. */
  readonly details: string;
  readonly requests: number;
}

/** Starts the seed's cluster, and carries out its operations under traffic until the first finding. */
export async function runSeed(seed: number, stepsMax = Number.POSITIVE_INFINITY): Promise<SeedResult> {
  const drawn = drawPlan(seed);
  const plan = { ...drawn, steps: drawn.steps.slice(0, stepsMax) };
  const folder = temporaryFolder();
  const history = new History(folder);
  writeApp(folder);
  const cluster = await startCluster({
    app: 'app.cjs',
    folder,
    nodes: plan.nodes,
    balancers: plan.balancers,
    flags: ['--stop-timeout', '60s', ...(plan.startMs > 0 ? ['--start-together'] : [])],
    env: { START_MS: String(plan.startMs), SHUTDOWN: plan.shutdown, DOWNLOAD_BYTES: String(downloadBytes) },
    through: (command) => command.map((word) => (word === limpetBin ? bin : word)),
  });
  try {
    await new SeedRun(plan, cluster, history).run();
  } finally {
    killAll(cluster.pids());
  }
  const details = [describePlan(plan), ...history.timeline, 'The cluster has printed:', cluster.output()].join('\n');
  return { findings: history.findings, details, requests: history.requests };
}

/** Runs the seeds at the same time, because each mostly waits. Returns the details of those with a finding. */
export async function runSeeds(seeds: readonly number[], stepsMax?: number): Promise<string> {
  const results = await Promise.all(seeds.map((seed) => runSeed(seed, stepsMax)));
  const failed = results.filter(({ findings }) => findings.length > 0);
  return failed.map(({ findings, details }) => [...findings, details].join('\n')).join('\n\n');
}

/** Nothing is under way, and every node either serves or is drained and down. */
const isAtRest = ({ settled, restarts, rollout, nodes, ring }: Status): boolean =>
  settled &&
  restarts.length === 0 &&
  rollout === null &&
  nodes.every(({ id, pid, mode, health }) =>
    mode === 'drain' ? pid === null : health === 'alive' && ring.includes(id),
  );

class SeedRun {
  readonly #plan: OperationsPlan;
  readonly #cluster: SpawnedCluster;
  readonly #history: History;
  readonly #traffic: Traffic;
  /** A command or a recovery that takes this long has hung. It may have to start many workers, one after the other. */
  readonly #hangMs: number;
  #users: readonly TrafficUser[] = [];
  #serial = 0;
  #endOutage = (): void => {};

  constructor(plan: OperationsPlan, cluster: SpawnedCluster, history: History) {
    this.#plan = plan;
    this.#cluster = cluster;
    this.#history = history;
    this.#traffic = new Traffic(cluster.url, history, plan.seed);
    this.#hangMs = 2 * hangMs + 10 * plan.startMs;
  }

  async run(): Promise<void> {
    const history = this.#history;
    if (this.#plan.nodes > 1) history.allowSeveralProcesses();
    this.#users = await this.#traffic.start();
    try {
      for (const step of this.#plan.steps) if (history.findings.length === 0) await this.#perform(step);
    } finally {
      await this.#traffic.end();
    }
    history.checkOneProcess();
    if (history.findings.length === 0) await this.#stopDuringDownload();
    if (this.#traffic.badGateways > 0 && !this.#cluster.output().includes('responded with 502'))
      history.fail('a 502 has left no line');
  }

  async #perform({ first, second }: PlannedStep): Promise<void> {
    const overlap = second && spanOf(second.afterMs).then(() => this.#operate(second.name, false));
    await Promise.all([this.#operate(first, second === null), overlap]);
    const options = { timeout: this.#hangMs, every: statusEveryMs };
    await waitUntil(async () => isAtRest(await this.#status()), options).catch(async () =>
      this.#history.fail(`the cluster does not come to rest: ${describeStatus(await this.#status())}`),
    );
    this.#endOutage();
    this.#endOutage = () => {};
    await this.#history.checkEdits(async () => (await fetch(`${this.#cluster.url}/edits`)).json() as Promise<string[]>);
  }

  async #operate(name: OperationName, isAlone: boolean): Promise<void> {
    this.#serial += 1;
    const [serial, history] = [this.#serial, this.#history];
    const rng = new Rng(this.#plan.seed, serial);
    const before = await this.#status();
    if (name === 'kill') return this.#kill(before, rng);
    const command = planCommand(name, {
      before,
      rng,
      serial,
      history,
      folder: this.#cluster.folder,
      users: this.#users,
    });
    if (command.isOutage) this.#endOutage = history.beginOutage();
    const result = await this.#limpet(command.words);
    const after = await this.#status();
    command.restore?.();
    const wrong = judgeExit(command, result, after, isAlone);
    if (wrong !== null) history.fail(`limpet ${command.words.join(' ')} ${wrong}: ${describeStatus(after)}`);
  }

  async #kill(before: Status, rng: Rng): Promise<void> {
    const workers = before.nodes.flatMap(({ id, pid }) => (pid === null ? [] : [{ id, pid }]));
    if (workers.length === 0) return;
    const { id, pid } = rng.pick(workers);
    this.#history.log(`kill -9 of ${id}, pid ${pid}`);
    const noticed = this.#history.beginKill(pid);
    killAll([pid]);
    await waitUntil(async () => (await this.#status()).nodes.every((node) => node.pid !== pid));
    noticed();
  }

  async #stopDuringDownload(): Promise<void> {
    const { tab } = await this.#traffic.signIn(false);
    let stop: Promise<CommandResult> | undefined;
    await tab.download('/sent', 0, async () => {
      stop = this.#limpet(['stop']);
      await waitUntil(() => this.#cluster.events.some(({ event }) => event === 'stopping'), { what: 'the stop' });
      await spanOf(500);
    });
    if (stop === undefined) return;
    const codes = [(await stop).code, await this.#cluster.ended()];
    if (codes.some((code) => code !== 0)) this.#history.fail(`limpet stop and start exit with ${codes.join(' and ')}`);
  }

  async #limpet(words: readonly string[]): Promise<CommandResult> {
    const { folder, runDir } = this.#cluster;
    const title = `limpet ${words.join(' ')}`;
    this.#history.log(title);
    const options = { folder, timeoutMs: this.#hangMs };
    const result = await runCommand(process.execPath, [bin, ...words, '--run-dir', runDir], options);
    const last = (result.stderr || result.stdout).trim().split('\n').slice(-2).join(' / ');
    this.#history.log(`${title} exits with ${result.code}: ${last}`);
    return result;
  }

  async #status(): Promise<Status> {
    return (await fetchAdmin(this.#cluster.adminUrl, '/api/status')).json<Status>();
  }
}

/** What is wrong with how the command has ended, or null. */
function judgeExit(command: PlannedCommand, result: CommandResult, after: Status, isAlone: boolean): string | null {
  const { exit, always, alone, version, says = '' } = command;
  const { code, stdout, stderr } = result;
  if (code === null) return 'does not end';
  if (code > 1 || (isAlone && exit !== 'either' && code !== exit)) return `exits with ${code}`;
  if (code === 1 && stderr.trim() === '') return 'fails without a reason';
  if (code === 1 && version !== undefined && after.versions[0]?.name === version)
    return 'fails, but its version serves';
  if (code === 0 && always?.(after) === false) return 'succeeds without its effect';
  if (!isAlone || (exit === 'either' && code === 1)) return null;
  if (!(stdout + stderr).includes(says)) return `does not say "${says}"`;
  return alone?.(after) === false ? `exits with ${code}, which is not true` : null;
}

function describeStatus({ nodes, ring, versions, restarts, settled, rollout }: Status): string {
  const states = nodes.map(({ id, pid, version, health, mode }) => `${id} ${version} ${health} ${mode} ${pid}`);
  return JSON.stringify({ states, ring, versions: versions.map(({ name }) => name), restarts, settled, rollout });
}

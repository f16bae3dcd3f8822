import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync } from 'node:fs';
import { packageFiles } from '@limpet/cli-base/package-files';
import { findCurrentProblems, messageOf } from '@limpet/core';
import {
  type Cluster,
  type ClusterEvent,
  describeUnsupervised,
  inheritedVariables,
  type OutsideStatus,
  type Status,
  withoutPreloads,
} from '@limpet/supervisor';
import {
  describeBalancerDeath,
  describeFailedStart,
  describeJobDeath,
  describeProblem,
  describeRollback,
  describeWorkerDeath,
  isKnownToBeOver,
} from './incidents.ts';
import {
  type Incident,
  type NotifyLedger,
  queueDue,
  recordFailedStart,
  recordIncident,
  recordTold,
  resolveIncidents,
} from './ledger.ts';
import { LedgerFile } from './ledger-file.ts';
import { filesOfCommand, type NotifyCommand, saveNotifyCommand } from './notify-command.ts';
import { sendOutbox } from './send.ts';

/** For the problems that no event announces, and for messages that wait for their hour. */
const checkEveryMs = 5_000;

/**
 * Records the incidents of a cluster in its ledger. A process of its own sends the messages and then exits, so a slow command delays no
 * stop, and a message is neither lost nor repeated if this supervisor is killed.
 */
export class Notifier {
  readonly #file: LedgerFile;
  readonly #warn: (message: string) => void;
  readonly #startedAtMs = performance.timeOrigin;
  #command: NotifyCommand;
  #isCommandSaved = false;
  #cluster: Pick<Cluster, 'status'> | null = null;
  #timer: NodeJS.Timeout | undefined;
  #isCheckDue = false;
  #isClosed = false;
  #isSending = false;
  #isReattached = false;
  /** When each job's last known run has ended. */
  readonly #jobEnds = new Map<string, number>();
  #recallAtMs = 0;
  #updates: Promise<void> = Promise.resolve();

  constructor(command: NotifyCommand, warn: (message: string) => void) {
    this.#command = command;
    this.#warn = warn;
    this.#file = new LedgerFile(command.runDir);
  }

  /** Call only while no other supervisor has the run directory. */
  use(command: NotifyCommand): void {
    this.#command = command;
    this.#isCommandSaved = saveNotifyCommand(command);
  }

  get failure(): OutsideStatus['notifyFailure'] {
    return this.#file.read().failure;
  }

  /** `balancers`: how many the cluster should have. */
  onEvent(event: ClusterEvent, balancers: number): void {
    if (this.#isClosed || event.kind === 'output') return;
    const site = this.#command;
    if (event.kind === 'stopping') void this.close();
    else if (event.kind === 'ready') this.#onReady();
    else if (event.kind === 'died' && !event.report.isRequested) this.#record(describeWorkerDeath(site, event.report));
    else if (event.kind === 'balancer-died') this.#record(describeBalancerDeath(site, event.balancer, event.how));
    else if (event.kind === 'adopted') {
      this.#isReattached = true;
      const before = Number(event.differences.find(({ option }) => option === 'balancers')?.running ?? balancers);
      for (let number = 1; number <= before; number++)
        if (!event.balancers.includes(`b${number}`)) this.#record(describeBalancerDeath(site, `b${number}`, ''));
    }
    if (this.#isCheckDue) return;
    this.#isCheckDue = true;
    // The cluster is in the middle of a change.
    setImmediate(() => this.#check());
  }

  watch(cluster: Pick<Cluster, 'status'>): void {
    if (this.#isClosed) return;
    this.#cluster = cluster;
    this.#timer ??= setInterval(() => this.#check(), checkEveryMs).unref();
    this.#check();
  }

  /** Resolves when all is recorded. What the stop itself causes is no incident. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#cluster = null;
    clearInterval(this.#timer);
    return this.#updates;
  }

  /** systemd tries again at once, so a service gets a few attempts. */
  reportFailedStart(isHanging: boolean): Promise<void> {
    const { runDir, service } = this.#command;
    const isServed = describeUnsupervised(runDir).nodes.some(({ health }) => health === 'alive');
    const incident = describeFailedStart(this.#command, isHanging, isServed);
    return this.#update((ledger, nowMs) => {
      this.#noteScript(ledger, nowMs);
      const isDue = recordFailedStart(ledger, this.#startedAtMs, nowMs);
      if (isDue || isHanging || service === null) recordIncident(ledger, incident, nowMs);
    });
  }

  #onReady(): void {
    void this.#update((ledger, nowMs) => {
      this.#noteScript(ledger, nowMs);
      ledger.failedStarts = undefined;
      resolveIncidents(ledger, ({ event }) => event === 'start-failed');
    });
  }

  /** The unit's script may have told the owner while Limpet could not run. */
  #noteScript(ledger: NotifyLedger, nowMs: number): void {
    const { usedScript } = filesOfCommand(this.#command.runDir);
    if (!existsSync(usedScript)) return;
    recordTold(ledger, describeFailedStart(this.#command, false, false), nowMs);
    rmSync(usedScript, { force: true });
  }

  #record(incident: Incident): void {
    void this.#update((ledger, nowMs) => recordIncident(ledger, incident, nowMs));
  }

  #check(): void {
    this.#isCheckDue = false;
    const status = this.#cluster?.status('open');
    if (status === undefined || status.stopping) return;
    const problems = findCurrentProblems(status, Date.now());
    const lasting = problems.flatMap((one) => (one.needsOwner && describeProblem(this.#command, one, status)) || []);
    const incidents = [...this.#takeNews(status), ...lasting];
    const isListed = ({ event, job }: Incident): boolean =>
      problems.some(({ kind, names }) => kind === event && (job === undefined || names.includes(job)));
    // An overdue run hides the failure of the run before it.
    const isHidden = (one: Incident): boolean =>
      one.event === 'job-failed' && isListed({ ...one, event: 'job-overdue' });
    void this.#update((ledger, nowMs) => {
      for (const incident of incidents) recordIncident(ledger, incident, nowMs);
      resolveIncidents(ledger, (one) => !isListed(one) && !isHidden(one) && isKnownToBeOver(one.event, status));
    });
  }

  /** The deaths of jobs and the rollback that no earlier call has returned. */
  #takeNews({ jobs = [], lastRecall }: Status): readonly Incident[] {
    const news: Incident[] = [];
    for (const job of jobs) {
      const { id, lastEnd, schedule } = job;
      if (lastEnd === null || lastEnd.atMs < this.#startedAtMs || lastEnd.atMs === this.#jobEnds.get(id)) continue;
      this.#jobEnds.set(id, lastEnd.atMs);
      // A fresh start finds the runs that the machine's end has cut.
      const isSeen = lastEnd.how !== 'unknown' || this.#isReattached;
      if (schedule === null && lastEnd.hasFailed && isSeen) news.push(describeJobDeath(this.#command, job));
    }
    if (lastRecall === null || lastRecall.at === this.#recallAtMs) return news;
    this.#recallAtMs = lastRecall.at;
    const isAutomatic = !lastRecall.hasFailedTest && lastRecall.why !== 'as requested';
    return isAutomatic ? [...news, describeRollback(this.#command, lastRecall.version)] : news;
  }

  #update(change: (ledger: NotifyLedger, nowMs: number) => void): Promise<void> {
    this.#updates = this.#updates
      .then(async () => {
        const hasMessages = await this.#file.update((ledger) => {
          const nowMs = Date.now();
          change(ledger, nowMs);
          queueDue(ledger, nowMs);
          return ledger.outbox.length > 0;
        });
        // Without the file, each start of a series would send the same message.
        const isLimited = this.#file.isSaved || this.#cluster !== null;
        if (hasMessages && isLimited && !this.#isSending) void this.#send();
      })
      .catch((error: unknown) => this.#warn(`a notification cannot be recorded: ${messageOf(error)}`));
    return this.#updates;
  }

  async #send(): Promise<void> {
    this.#isSending = true;
    const inherited = inheritedVariables();
    try {
      // The disk may refuse the files, and Node or Limpet may have been deleted since this process began.
      const hasSent =
        this.#isCommandSaved && this.#file.isSaved && (await this.#runSender(inherited).catch(() => false));
      if (!hasSent) await sendOutbox(this.#file, this.#command, inherited);
    } catch (error) {
      this.#warn(`a notification cannot be sent: ${messageOf(error)}`);
    }
    this.#isSending = false;
  }

  async #runSender(inherited: NodeJS.ProcessEnv): Promise<boolean> {
    const words = ['--', packageFiles.command, 'notify', '--send', `--run-dir=${this.#command.runDir}`];
    const env = { ...inherited, NODE_OPTIONS: withoutPreloads(inherited.NODE_OPTIONS) };
    const sender = spawn(process.execPath, words, { cwd: '/', env, detached: true, stdio: 'ignore' });
    sender.unref();
    const [code] = await once(sender, 'exit');
    return code === 0;
  }
}

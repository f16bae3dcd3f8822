import { closeSync, openSync } from 'node:fs';
import type { ExitCode } from '@limpet/cli-base/line/command';
import type { Screen } from '@limpet/cli-base/terminal/screen';
import type { Config } from '@limpet/config';
import { LimpetError, messageOf } from '@limpet/core';
import { sleepExitCode } from '@limpet/service';
import type { Cluster, ClusterEvent } from '@limpet/supervisor';
import { AutoRestart } from '../auto-restart/auto-restart.ts';
import { watchForChange } from '../auto-restart/watch-app.ts';
import type { StartObserver } from '../notify/start-observer.ts';
import { isUnsaved, type StdoutLog } from '../output/cluster-log.ts';
import { formatReason } from '../output/format-events.ts';
import { hintWhenNotReady } from '../output/start-progress.ts';
import type { StartPlanner, StartRequest } from './plan-start.ts';
import { notifyReady } from './systemd.ts';

export type SignalAction =
  /** Finish running requests, then exit 0. */
  | { readonly kind: 'drain'; readonly signal: string }
  /** End everything at once, exit 130. */
  | { readonly kind: 'end' }
  /** Read the configuration again. */
  | { readonly kind: 'reload' }
  /** Open the log files again, as nginx does at SIGUSR1 and pm2 at SIGUSR2. */
  | { readonly kind: 'reopen' }
  | { readonly kind: 'ignore' };

/** npm and the terminal each deliver a Ctrl-C to a script under `exec`, within a millisecond of each other. */
const secondInterruptMs = 1000;

/** Maps signals to actions. `nowMs` may come from any monotonic clock. */
export class SignalRules {
  readonly #hasTerminal: boolean;
  #drainingSince: number | null = null;

  constructor(hasTerminal: boolean) {
    this.#hasTerminal = hasTerminal;
  }

  step(signal: NodeJS.Signals, nowMs: number): SignalAction {
    if (signal === 'SIGUSR1' || signal === 'SIGUSR2') return { kind: 'reopen' };
    if (signal === 'SIGHUP' && !this.#hasTerminal) return { kind: 'reload' };
    if (this.#drainingSince === null) {
      this.#drainingSince = nowMs;
      return { kind: 'drain', signal };
    }
    if (signal === 'SIGINT' && nowMs - this.#drainingSince >= secondInterruptMs) return { kind: 'end' };
    return { kind: 'ignore' };
  }
}

/**
 * Whether SIGHUP means a closed terminal: the process has a controlling terminal and uses it. Node resets the ignored SIGHUP that `nohup`
 * sets, so nohup is detected by none of the three streams being a terminal.
 */
export function hasTerminal(): boolean {
  if (!process.stdin.isTTY && !process.stdout.isTTY && !process.stderr.isTTY) return false;
  try {
    closeSync(openSync('/dev/tty', 'r'));
    return true;
  } catch {
    return false;
  }
}

/**
 * The other signals that would end a process, except those of a faulty instruction, such as SIGSEGV: after a listener, the instruction
 * would run again.
 */
const rareSignals = 'QUIT ABRT ALRM VTALRM PROF XCPU IO PWR STKFLT SYS'.split(' ').map((name) => `SIG${name}`);

/** Whether a flag such as `--heapsnapshot-signal` or `--cpu-prof` has given the signal a use in this process. */
function isUsedByNode(signal: string): boolean {
  const flags = `${process.execArgv.join(' ')} ${process.env.NODE_OPTIONS}`;
  return signal === 'SIGPROF' ? /--(?:cpu.)?prof|--inspect/.test(flags) : flags.includes(signal);
}

/** Calls `act` for each signal that concerns a cluster. */
function handleSignals(act: (action: SignalAction) => void): void {
  const rules = new SignalRules(hasTerminal());
  const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP', ...rareSignals.filter((signal) => !isUsedByNode(signal))];
  // Node loads the app's preloads from NODE_OPTIONS into this process too, and their listeners would exit before the sessions are saved.
  for (const signal of stopSignals) process.removeAllListeners(signal);
  for (const signal of [...stopSignals, 'SIGUSR1', 'SIGUSR2'] as NodeJS.Signals[])
    process.on(signal, () => act(rules.step(signal, performance.now())));
}

/**
 * Starts a cluster, and resolves with the exit code when it has stopped, or with `failed` when it could not serve and the log has the
 * error. `readAgain` reads the options for a reload, and `readJobs` the jobs of a release.
 */
export async function runCluster(
  first: StartRequest,
  readAgain: (release?: string) => Promise<StartRequest>,
  planner: StartPlanner,
  log: StdoutLog,
  screen: Screen,
  readJobs: ((release: string) => Promise<Config['job']>) | null,
  observer: StartObserver,
): Promise<number | 'failed'> {
  const { startCluster } = await import('@limpet/supervisor');
  const stopping = new AbortController();
  const forced = new AbortController();
  let wanted = first;
  let cluster: Cluster | undefined;
  let autoRestart: AutoRestart | undefined;
  let failure: LimpetError | undefined;
  let code: ExitCode = 0;
  // The event comes after `cluster.stopped`, when the run directory is released too.
  const { promise: stopped, resolve: onStopped } = Promise.withResolvers<void>();

  const warn = (message: string): void => log.event({ kind: 'warning', message });
  let isReloadDue = false;
  // The result of a reload arrives as an event. An invalid configuration is only logged.
  const reload = (): void => {
    isReloadDue = cluster === undefined;
    cluster
      ?.reload()
      .catch((error) => warn(`the reload failed, and the old configuration stays in effect: ${messageOf(error)}`));
  };
  handleSignals((action) => {
    if (action.kind === 'reopen') cluster?.reopenLogs();
    else if (action.kind === 'reload') reload();
    else if (action.kind !== 'ignore') {
      if (action.kind === 'end') code = 130;
      else if (rareSignals.includes(action.signal)) warn(`the supervisor got ${action.signal}, so the cluster stops`);
      stopping.abort(action.kind === 'drain' ? action.signal : undefined);
      if (action.kind === 'end') forced.abort();
      void (action.kind === 'end' ? cluster?.abort() : cluster?.stop());
    }
  });

  const hintAtListen = hintWhenNotReady(
    first.settings,
    first.origins.readyTimeout !== 'default',
    first.app?.command ?? first.app?.file ?? '',
    log.info,
  );
  const onEvent = (event: ClusterEvent): void => {
    // From its first event on, the log owns the terminal.
    screen.progress(null);
    log.event(event);
    hintAtListen(event);
    observer.onEvent(event);
    if (event.kind === 'reloaded') autoRestart?.applySettings(wanted);
    if (event.kind === 'ready') notifyReady(process.env, warn);
    // systemd and Docker learn the outcome of a stop only from the exit code.
    if (event.kind === 'sessions-saved' && isUnsaved(event)) code ||= 1;
    if (event.kind === 'stopped') onStopped();
    if (event.kind !== 'all-failed') return;
    failure = new LimpetError('LIMPET_ALL_NODES_FAILED', {
      app: first.app?.command ?? first.app?.file ?? '',
      reason: formatReason(event),
    });
    void cluster?.stop();
  };
  const planAgain = async (release?: string): Promise<Config> => {
    wanted = await readAgain(release);
    await observer.prepare(wanted, warn);
    return planner.plan(wanted);
  };

  /** Resolves with undefined if `signal` has ended the start. */
  const start = async (signal = stopping.signal): Promise<Cluster | undefined> => {
    failure = undefined;
    await observer.prepare(wanted, warn);
    return await startCluster(planner.plan(wanted), onEvent, signal, planAgain, forced.signal, readJobs)
      .catch((error: unknown) => (signal.aborted ? undefined : Promise.reject(failure ?? error)))
      .finally(() => screen.progress(null));
  };
  /** As `node --watch` does, waits for a change when the app cannot start, and then tries again. */
  const startWhenFixed = async (appFile: string): Promise<Cluster | undefined> => {
    const spent = new Set<string>();
    for (let isFirst = true; !stopping.signal.aborted; isFirst = false) {
      const watch = watchForChange(appFile, wanted.settings, stopping.signal, spent);
      try {
        if (!isFirst) wanted = await readAgain();
        const started = await start(watch.outdated);
        if (started !== undefined || stopping.signal.aborted) return started;
        log.info('a file of the app has changed, so Limpet tries to start it again');
      } catch (error) {
        if (!(error instanceof LimpetError) || (isFirst && error.code !== 'LIMPET_ALL_NODES_FAILED')) throw error;
        log.fail(error);
        log.info('Limpet waits until a file of the app changes, and then starts the app again. Press Ctrl-C to quit.');
        failure = undefined;
        await watch.changed;
      } finally {
        watch.close();
      }
    }
    return undefined;
  };

  try {
    cluster = await (first.settings.watch && first.app !== null ? startWhenFixed(first.app.file) : start());
    cluster?.paceOutput(log.isBehind);
    if (cluster !== undefined) observer.attach(cluster);
    if (stopping.signal.aborted) void cluster?.stop();
    else if (cluster !== undefined && first.app !== null) {
      autoRestart = new AutoRestart(cluster, first.app.file, log.info);
      autoRestart.applySettings(wanted);
    }
    if (isReloadDue && !stopping.signal.aborted) reload();
    if (cluster !== undefined) await stopped;
    if (failure !== undefined) throw failure;
    return code === 0 && cluster?.isAsleep() ? sleepExitCode : code;
  } catch (error) {
    if (!(error instanceof LimpetError)) throw error;
    log.fail(error);
    return 'failed';
  } finally {
    await log.flush();
  }
}

import { type KillSignal, LimpetError } from '@limpet/core';
import { groupMarkName, ShellCommand } from '@limpet/system';
import type { RelayWorker } from '@limpet/worker/relay-worker';

/** An app that takes longer to end is named as the cause of the wait. */
const noticeMs = 1_000;

const print = (text: string): void => void process.stdout.write(`limpet: ${text}\n`);

/** The command of `--as-is`, from its start until all of its processes have gone. The worker ends with it. */
export class RunningCommand {
  readonly #worker: RelayWorker;
  readonly #onEnd: () => void;
  #isReady = false;
  /** It has been asked to end, so the end of its shell is not yet its own. */
  #isEnding = false;

  /** `onEnd`: called when it has ended unasked. */
  constructor(line: string, port: number, worker: RelayWorker, onEnd: () => void) {
    this.#worker = worker;
    this.#onEnd = onEnd;
    const { environment } = worker;
    const { shell, exited } = new ShellCommand(line, {
      cwd: process.cwd(),
      env: { ...environment, PORT: String(port) },
      mark: environment[groupMarkName],
      // The worker's group is the command's, so that the supervisor finds it too.
      detached: false,
      // Some programs exit when their standard input ends, so that is a pipe which stays open.
      stdio: ['pipe', 'inherit', 'inherit'],
    });
    // Node would close it when the shell exits, while the programs below that may still be saving.
    Object.assign(shell, { stdin: null });
    void exited.then(({ code, signal }) => this.#onExit(shell.signalCode === null ? code : 1, signal));
    // The supervisor does that too, if there is one.
    process.on('exit', () => worker.group.signal('SIGKILL'));
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => void this.#onSignal(signal));
  }

  markReady(): void {
    this.#isReady = true;
  }

  #onExit(code: number, signal: NodeJS.Signals | null): void {
    if (this.#isEnding) return;
    this.#onEnd();
    const isDaemon = code === 0 && !this.#isReady && this.#worker.group.pids.length > 0;
    if (isDaemon) this.#worker.fail(new LimpetError('LIMPET_COMMAND_DAEMON'));
    else this.#worker.die(code, signal);
  }

  /** A signal from outside that is not part of a stop. The supervisor limits the time of a start that it has signalled. */
  async #onSignal(signal: NodeJS.Signals): Promise<void> {
    if (this.#isEnding) return;
    const { killSignal, ownEndMs } = this.#worker.settings;
    await this.end(killSignal, this.#isReady ? ownEndMs : Number.POSITIVE_INFINITY);
    this.#onEnd();
    this.#worker.die(1, signal);
  }

  /** Resolves when all of its processes have gone. What is left after `limitMs` is killed. */
  async end(signal: KillSignal, limitMs: number): Promise<void> {
    this.#isEnding = true;
    const limit = Number.isFinite(limitMs) ? `, for ${limitMs / 1_000} s at most (--kill-timeout)` : '';
    const notice = setTimeout(() => {
      if (limitMs > noticeMs) print(`waiting for the command to exit after ${signal}${limit}`);
    }, noticeMs);
    const hasEnded = await this.#worker.group.end(signal, limitMs);
    clearTimeout(notice);
    if (!hasEnded)
      print(
        `the command still ran ${limitMs / 1_000} s after ${signal}, and was killed (--kill-timeout, --kill-signal)`,
      );
  }
}

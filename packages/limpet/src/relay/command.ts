import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { constants } from 'node:os';
import { delimiter, join } from 'node:path';
import { type KillSignal, LimpetError } from '@limpet/core';
import type { RelayWorker } from '@limpet/worker/relay-worker';
import { foldersFrom } from '../base/app/app-file.ts';

/** A shell reports a program's death by a signal as this plus the signal's number. */
const signalCodeBase = 128;
/** An app that takes longer to end is named as the cause of the wait. */
const noticeMs = 1_000;

const print = (text: string): void => void process.stdout.write(`limpet: ${text}\n`);

function signalOf(code: number): NodeJS.Signals | null {
  const [name = null] = Object.entries(constants.signals).find(([, number]) => number === code - signalCodeBase) ?? [];
  return name as NodeJS.Signals | null;
}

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
    // The programs of the app's packages come first, as in a script of npm.
    const bins = foldersFrom(process.cwd()).map((folder) => join(folder, 'node_modules/.bin'));
    const PATH = [...bins.filter(existsSync), worker.environment.PATH ?? []].flat().join(delimiter);
    // Some programs exit when their standard input ends, so that is a pipe which stays open.
    const shell = spawn(line, {
      shell: true,
      stdio: ['pipe', 'inherit', 'inherit'],
      env: { ...worker.environment, PATH, PORT: String(port) },
    });
    // Node would close it when the shell exits, while the programs below that may still be saving.
    Object.assign(shell, { stdin: null });
    shell.once('exit', (code, signal) => this.#onExit(code ?? 1, signal ?? signalOf(code ?? 0)));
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
    const { group } = this.#worker;
    if (!this.#isEnding) group.askToEnd(signal);
    this.#isEnding = true;
    if (await group.untilEmpty(Math.min(limitMs, noticeMs))) return;
    if (limitMs > noticeMs) {
      const limit = Number.isFinite(limitMs) ? `, for ${limitMs / 1_000} s at most (--kill-timeout)` : '';
      print(`waiting for the command to end after ${signal}${limit}`);
      if (await group.untilEmpty(limitMs - noticeMs)) return;
    }
    print(`the command still ran ${limitMs / 1_000} s after ${signal}, and was killed (--kill-timeout, --kill-signal)`);
    await group.kill();
  }
}

import { existsSync, readlinkSync } from 'node:fs';
import { parseEnv } from 'node:util';
import { parseJsonLine } from '@limpet/cli-base/terminal/log-entries';
import { runProgram, serviceError, tryProgram } from './machine.ts';

const journalLines = 40;
const pollMs = 50;

/** The unit that keeps the socket of a service with `--sleep-after` open. */
export const sleepTargetOf = (name: string): string => `limpet-sleep-${name}.target`;

/** What systemd does with a service, at one moment. */
interface Activity {
  /** The socket listens, and stays open without the service. */
  readonly canWake: boolean;
  readonly state: string;
  readonly subState: string;
  /** A start, a stop or a restart is under way or waiting. */
  readonly hasJob: boolean;
  /** Its last run has failed, or it is starting again because of that. */
  readonly hasFailed: boolean;
  readonly mainPid: number;
}

/** Starts and stops the units of a service. */
export class Units {
  readonly service: string;
  readonly socket: string;
  readonly sleepTarget: string;
  /** A unit that does nothing, but the service's next start waits for it. */
  readonly #gate: string;
  #isPaused = false;
  /** Whether the service was stopped or started through this object. */
  isTouched = false;

  constructor(name: string) {
    [this.service, this.socket] = [`${name}.service`, `${name}.socket`];
    this.sleepTarget = sleepTargetOf(name);
    // The gate of an install that was killed lasts for up to a second more.
    this.#gate = `limpet-install-${name}-${process.pid}.service`;
  }

  #show(property: string, unit = this.service): string {
    // In a session of its own, which a Ctrl-C does not reach.
    return runProgram(['setsid', 'systemctl', 'show', '--value', '-p', property, unit]);
  }

  /** In the words of `systemctl is-active`. */
  get state(): string {
    return this.#show('ActiveState');
  }

  get isActive(): boolean {
    return this.state === 'active';
  }

  get #isDown(): boolean {
    return /^(?:inactive|failed)$/.test(this.state);
  }

  /** Also while it sleeps, and while systemd tries again and again to start it. */
  get isWanted(): boolean {
    const { state, canWake } = this.readActivity();
    return canWake || !/^(?:inactive|failed)$/.test(state);
  }

  /** It has no process, and the next connection starts it. */
  get isAsleep(): boolean {
    const { canWake, state, hasJob } = this.readActivity();
    return canWake && state === 'inactive' && !hasJob;
  }

  readActivity(): Activity {
    const properties = 'ActiveState,SubState,Job,Result,MainPID';
    const shown = runProgram([
      'setsid',
      'systemctl',
      'show',
      '-p',
      properties,
      this.service,
      this.socket,
      this.sleepTarget,
    ]);
    const [service = {}, ...others] = shown.split('\n\n').map((lines) => parseEnv(lines));
    const { ActiveState: state = '', SubState: subState = '' } = service;
    return {
      canWake: others.every(({ ActiveState }) => ActiveState === 'active'),
      state,
      subState,
      hasJob: /^[1-9]/.test(service.Job ?? ''),
      hasFailed: service.Result !== 'success',
      mainPid: Number(service.MainPID),
    };
  }

  /** When its last run has ended, in milliseconds since the epoch. */
  get inactiveSinceMs(): number {
    const agoUs = Number(process.hrtime.bigint() / 1_000n) - Number(this.#show('InactiveEnterTimestampMonotonic'));
    return Math.round(Date.now() - agoUs / 1_000);
  }

  /** The first address of its socket, which the owner may have changed. */
  get listensOn(): string {
    return this.#show('Listen', this.socket).split(' ', 1)[0] ?? '';
  }

  /** Its supervisor runs, and has not yet said that the cluster serves. */
  get isStarting(): boolean {
    return this.#show('SubState').startsWith('start');
  }

  /** The id of its last start. */
  get invocation(): string {
    return this.#show('InvocationID');
  }

  /** Of the supervisor. Null if none runs. */
  get mainPid(): number | null {
    return Number(this.#show('MainPID')) || null;
  }

  /** The Node and the Limpet with which it starts. Null if the owner has given it a command of another form. */
  get program(): { readonly node: string; readonly command: string } | null {
    const pattern = /^\{ path=(.+?) ; argv\[\]=\1 (?:-\S+ )*(\/.*?\/limpet\.js) start /;
    const [, node, command] = pattern.exec(this.#show('ExecStart')) ?? [];
    return node === undefined || command === undefined ? null : { node, command };
  }

  /** The program file of the supervisor. It ends with " (deleted)" after an upgrade of Node. Null if none runs. */
  get runningNode(): string | null {
    const process = `/proc/${this.#show('MainPID')}`;
    return existsSync(process) ? readlinkSync(`${process}/exe`) : null;
  }

  /** The first half of a restart: the service stops, and requests wait at its socket until `start`, or until this process ends. */
  pause(): void {
    if (this.#isPaused || !this.isWanted) return;
    const properties = [
      'Type=oneshot',
      'SuccessExitStatus=SIGTERM',
      `Before=${this.service}`,
      `Description=limpet service install, for which ${this.service} waits`,
    ].flatMap((one) => ['-p', one]);
    const wait = ['tail', `--pid=${process.pid}`, '-f', '/dev/null'];
    runProgram(['systemd-run', '--no-block', '--collect', `--unit=${this.#gate}`, ...properties, ...wait]);
    [this.#isPaused, this.isTouched] = [true, true];
    runProgram(['systemctl', 'restart', '--no-block', this.service]);
    const isStopped = (): boolean => this.#isDown || this.#show('SubState').startsWith('auto-restart');
    while (!isStopped()) {
      if (tryProgram(['systemctl', 'list-jobs', '--no-legend', this.#gate]).output === '')
        throw serviceError(
          `${this.#gate} has ended, so ${this.service} cannot be paused: see journalctl -u ${this.#gate}`,
        );
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pollMs);
    }
  }

  #openGate(): void {
    if (this.#isPaused) tryProgram(['systemctl', 'stop', this.#gate]);
    this.#isPaused = false;
  }

  /** Also closes the port. */
  stop(): void {
    this.isTouched = true;
    for (const unit of [this.service, this.socket]) tryProgram(['systemctl', 'stop', unit]);
    this.#openGate();
  }

  /** Returns null when the service serves, or else what the journal says about the attempt. */
  start(): string | null {
    this.isTouched = true;
    const sinceMs = Date.now();
    // Without a pause, `start` would share the fate of an attempt that systemd has begun before the repair.
    const verb = this.#isPaused ? 'start' : 'restart';
    this.#openGate();
    return tryProgram(['systemctl', verb, this.service]).isOk ? null : this.readJournal(sinceMs);
  }

  /** The last different lines about both units. */
  readJournal(sinceMs: number): string {
    const since = `--since=@${(sinceMs / 1_000).toFixed(3)}`;
    tryProgram(['journalctl', '--sync']);
    const { output } = tryProgram([
      'journalctl',
      '-u',
      this.service,
      '-u',
      this.socket,
      since,
      '-n',
      '1000',
      '-o',
      'cat',
    ]);
    // Each node fails several times with the same words.
    const said = new Set(
      output.split('\n').map((line) => parseJsonLine(line)?.reason ?? parseJsonLine(line)?.msg ?? line),
    );
    return [...said].slice(-journalLines).join('\n');
  }
}

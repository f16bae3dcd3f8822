import { existsSync, readlinkSync } from 'node:fs';
import { parseJsonLine } from '@limpet/cli-base/terminal/log-entries';
import { runProgram, serviceError, tryProgram } from './machine.ts';

const journalLines = 40;
const pollMs = 50;

/** Starts and stops the two units of a service. */
export class Units {
  readonly service: string;
  readonly socket: string;
  /** A unit that does nothing, but the service's next start waits for it. */
  readonly #gate: string;
  #isPaused = false;
  /** Whether the service was stopped or started through this object. */
  isTouched = false;

  constructor(name: string) {
    [this.service, this.socket] = [`${name}.service`, `${name}.socket`];
    // The gate of an install that was killed lasts for up to a second more.
    this.#gate = `limpet-install-${name}-${process.pid}.service`;
  }

  #show(property: string): string {
    // In a session of its own, which a Ctrl-C does not reach.
    return runProgram(['setsid', 'systemctl', 'show', '--value', '-p', property, this.service]);
  }

  /** In the words of `systemctl is-active`. */
  get state(): string {
    return this.#show('ActiveState');
  }

  get isActive(): boolean {
    return this.state === 'active';
  }

  /** Also while systemd tries again and again to start it. */
  get isWanted(): boolean {
    return !/^(?:inactive|failed)$/.test(this.state);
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
    const isStopped = (): boolean => !this.isWanted || this.#show('SubState').startsWith('auto-restart');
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

import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError } from '@limpet/core';
import { accepts, platform } from '@limpet/system';
import type { RelayWorker } from '@limpet/worker/relay-worker';
import { isAccepted, type Listener, readListeners, readOpenFiles } from './listeners.ts';

const loopbacks = ['127.0.0.1', '::1'] as const;
const pollMs = 25;
/** Reading the kernel's table of connections is slow on a busy machine. */
const acceptPollMs = 250;
/** How often a start looks for a command that listens elsewhere. A server may open another port shortly before its own. */
const explainEveryMs = 3_000;

const openWarning =
  "the command's own port is open beyond loopback, so other machines can bypass Limpet, and forge X-Forwarded-For. Have the command listen on 127.0.0.1";

/** The port on which the command is to listen. Requests go there only while it is the command's. */
export class CommandPort {
  readonly number: number;
  /** Where the command takes connections. Null while it does not. */
  host: string | null = null;
  readonly #worker: Pick<RelayWorker, 'group' | 'settings' | 'warn' | 'fail'>;
  #opening: Promise<void> | null = null;

  constructor(number: number, worker: Pick<RelayWorker, 'group' | 'settings' | 'warn' | 'fail'>) {
    this.number = number;
    this.#worker = worker;
  }

  /** Call before the command runs. */
  async isTaken(): Promise<boolean> {
    return (await this.#findAccepting()).length > 0;
  }

  /** Call at the start, and when a connection is refused. Never resolves if another program has got the port: the worker ends then. */
  untilOpen(): Promise<void> {
    this.#opening ??= this.#poll().then(() => {
      this.#opening = null;
    });
    return this.#opening;
  }

  /** Call at the start. An open port proves too little: gunicorn opens it before it loads the app, and the kernel takes connections meanwhile. */
  async untilServed(): Promise<void> {
    do await this.untilOpen();
    while (platform.hasProc && !(await this.#isServed()));
  }

  /** Waits until the server has accepted a connection, or has closed its port. Nothing is sent, so no code of the app runs. */
  async #isServed(): Promise<boolean> {
    const host = this.host ?? '';
    const socket = connect({ host, port: this.number }).on('error', () => {});
    const closed = new Promise((resolve) => socket.resume().end().once('close', resolve));
    // Most servers close a connection that has ended. For the others, the kernel is asked.
    do await Promise.race([closed, sleep(acceptPollMs)]);
    while (!socket.destroyed && !isAccepted(this.number, socket.localPort ?? 0));
    // A port that closes resets the connections that wait, and so do some servers at each close.
    return socket.destroy().errored === null || accepts({ host, port: this.number });
  }

  async #poll(): Promise<void> {
    const isStart = this.host === null;
    this.host = null;
    for (let explainAtMs = performance.now() + explainEveryMs; this.host === null; await sleep(pollMs)) {
      const hosts = await this.#findAccepting();
      if (hosts.length > 0) this.host = await this.#chooseOwn(hosts);
      if (this.host !== null) return;
      if (!isStart || performance.now() < explainAtMs) continue;
      explainAtMs = performance.now() + explainEveryMs;
      this.#explainWait();
    }
  }

  async #findAccepting(): Promise<readonly string[]> {
    const results = await Promise.all(loopbacks.map((host) => accepts({ host, port: this.number })));
    return loopbacks.filter((_, at) => results[at]);
  }

  /** Without /proc, and for a command that hides its files, all that is known is that the port was free before the command ran. */
  async #chooseOwn(hosts: readonly string[]): Promise<string | null> {
    if (!platform.hasProc) return hosts[0] ?? null;
    const { group, warn, fail } = this.#worker;
    const findOnPort = (): readonly Listener[] => readListeners().filter(({ port }) => port === this.number);
    const listeners = findOnPort();
    const files = readOpenFiles(group.pids);
    const foreign = listeners.filter(({ name, host }) => host !== null && files?.has(name) === false);
    if (foreign.length === 0) {
      if (listeners.some(({ reach }) => reach !== 'loopback')) warn(openWarning);
      return listeners.length === 0 ? null : (hosts[0] ?? null);
    }
    // The command may have checked its port by opening it for a moment, or be passing it to a process that is just being started.
    await sleep(10 * pollMs);
    const later = readOpenFiles(group.pids);
    const isForeign = ({ name }: Listener): boolean => foreign.some((one) => one.name === name) && !later?.has(name);
    if (later === null || !findOnPort().some(isForeign)) return null;
    fail(new LimpetError('LIMPET_COMMAND_PORT', { port: this.number }));
    return new Promise(() => {});
  }

  #explainWait(): void {
    const { group, settings, warn } = this.#worker;
    const files = readOpenFiles(group.pids);
    const own = readListeners().filter(({ name }) => files?.has(name));
    if (own.length === 0) return;
    if (own.some(({ port }) => port === this.number)) {
      if (own.every(({ port, host }) => port !== this.number || host === null))
        warn(
          'the command listens on its port, but not at 127.0.0.1, where Limpet waits for it: have it listen on that address',
        );
      return;
    }
    const ports = [...new Set(own.map(({ port }) => port))].sort((a, b) => a - b);
    const expected = settings.appPort === null ? 'the port that it gets in PORT' : `port ${this.number} (--app-port)`;
    const flag = `--app-port ${ports.length === 1 ? ports[0] : '<port>'}`;
    warn(
      `the command listens on port ${ports.join(' and ')}, but not yet on ${expected}. If that is the site, have the command use $PORT, in single quotes, or start Limpet with ${flag}`,
    );
  }
}

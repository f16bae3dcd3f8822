import { rmSync } from 'node:fs';
import type { Invocation } from '@limpet/cli-base/line/command';
import { attempt, messageOf } from '@limpet/core';
import { endpointVariable } from '@limpet/drill/endpoint';
import { readLastBackup } from '@limpet/service';
import type { Cluster, ClusterEvent } from '@limpet/supervisor';
import type { StartRequest } from '../start/plan-start.ts';
import type { Notifier } from './notifier.ts';

const hangMs = 2 * 60_000;

const loadNotifying = async () => ({ ...(await import('./notifier.ts')), ...(await import('./plan-command.ts')) });

/** Connects `limpet start` with the notifications. It loads their code only for a site with `--notify`, or after a failed start. */
export class StartObserver {
  readonly #call: Invocation;
  /** The failures of a drill are the owner's own doing. */
  readonly #isDrill: boolean;
  readonly #hangTimer: NodeJS.Timeout;
  #code: Awaited<ReturnType<typeof loadNotifying>> | null = null;
  #files: readonly string[] = [];
  #wanted: StartRequest | null = null;
  #notifier: Notifier | null = null;
  #cluster: Cluster | null = null;
  #hasServed = false;
  #warn = (message: string): void => this.#call.screen.err(`warning: ${message}`);

  constructor(call: Invocation) {
    this.#call = call;
    this.#isDrill = endpointVariable in call.environment;
    this.#hangTimer = setTimeout(() => void this.#reportFailedStart(true), hangMs).unref();
  }

  /** Call with the settings of the start, and with each later reading of them. They apply when the cluster starts or reloads. */
  async prepare(wanted: StartRequest, warn: (message: string) => void): Promise<void> {
    if (wanted.settings.notify !== null && !this.#isDrill) this.#code ??= await loadNotifying();
    const { notifyCommand, notifications } = (await import('@limpet/supervisor')).runDirectoryAt(
      wanted.settings.runDir,
    );
    if (this.#wanted === null)
      this.#files = [
        ...['', '.spare1', '.spare2'].map((end) => notifications + end),
        ...['json', 'sh', 'used'].map((end) => `${notifyCommand}.${end}`),
      ];
    this.#wanted = { ...wanted, settings: { ...wanted.settings, runDir: (this.#wanted ?? wanted).settings.runDir } };
    this.#warn = warn;
  }

  onEvent(event: ClusterEvent): void {
    if (event.kind === 'starting' || event.kind === 'reloaded') this.#apply();
    if (event.kind === 'ready') {
      this.#hasServed = true;
      clearTimeout(this.#hangTimer);
    }
    this.#notifier?.onEvent(event, this.#wanted?.settings.balancers ?? 0);
  }

  attach(cluster: Cluster): void {
    this.#cluster = cluster;
    cluster.extendStatus(() => {
      const notifyFailure = this.#notifier?.failure;
      const service = this.#call.environment.LIMPET_SERVICE_NAME;
      const backup = service === undefined ? null : readLastBackup(service);
      return { ...(backup && { backup }), ...(notifyFailure && { notifyFailure }) };
    });
    this.#notifier?.watch(cluster);
  }

  /** Never rejects, and does not wait for the command. */
  async end(hasFailed: boolean): Promise<void> {
    clearTimeout(this.#hangTimer);
    if (hasFailed && !this.#hasServed) await this.#reportFailedStart(false);
    await this.#notifier?.close();
  }

  #apply(): void {
    const command = this.#wanted && this.#code?.planNotifyCommand(this.#call, this.#wanted);
    if (command && this.#code) {
      this.#notifier ??= new this.#code.Notifier(command, this.#warn);
      this.#notifier.use(command);
      if (this.#cluster !== null) this.#notifier.watch(this.#cluster);
      return;
    }
    void this.#notifier?.close();
    this.#notifier = null;
    for (const file of this.#files) attempt(() => rmSync(file, { force: true }), undefined);
  }

  async #reportFailedStart(isHanging: boolean): Promise<void> {
    // Whoever has typed the command sees the error.
    if (this.#isDrill || this.#call.screen.isTerminal) return;
    try {
      const { Notifier, planNotifyCommand, guessNotifyCommand } = await loadNotifying();
      const { hasOtherSupervisor, openRunDirectory } = await import('@limpet/supervisor');
      const command =
        this.#wanted === null
          ? await guessNotifyCommand(this.#call, !isHanging)
          : planNotifyCommand(this.#call, this.#wanted);
      if (command === null || hasOtherSupervisor(openRunDirectory(command.runDir))) return;
      this.#notifier ??= new Notifier(command, this.#warn);
      this.#notifier.use(command);
      await this.#notifier.reportFailedStart(isHanging);
    } catch (error) {
      this.#warn(`--notify cannot report the failed start: ${messageOf(error)}`);
    }
  }
}

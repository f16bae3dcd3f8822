import { performance } from 'node:perf_hooks';
import type { ControlRole, FromSupervisor, ToSupervisor, View, WelcomeKeys } from '@limpet/core';
import { failureTime, preparePlacement, withUniformShape } from '@limpet/core';
import { every, InputTimeout, machineMs, processPace, watchQuietLag } from '@limpet/system';
import { dial } from './dial.ts';
import { type Link, type LinkHandlers, socketPath } from './link.ts';
import { Prover, peerNameOf } from './proof.ts';

/** A process that is not welcomed within this time ends: the supervisor that started it is gone. */
export const welcomeMs = failureTime(10_000);

/** Activity is reported at most this often. */
const activityMs = 250;
/** A process whose event loop is busy for this share of a second is active: the turns add little to that, and they measure its delays. */
const [busyShare, busyWindowMs] = [1 / 3, 1_000];

/** A message of a supervisor that has proven itself. */
export type SupervisorMessage = Exclude<FromSupervisor, { readonly kind: 'challenge' | 'idle' | 'ping' }>;

export interface SupervisorLinkOptions {
  readonly role: Exclude<ControlRole, 'command'>;
  readonly name: string;
  readonly incarnation: number;
  /** The folder of the cluster's sockets. */
  readonly sockets: string;
  /** The newest view that the process has, for its hello. */
  seen(): View | null;
  onMessage(message: SupervisorMessage): void;
  /** No supervisor has welcomed the process for `welcomeMs` since its start, or for `orphanMs` since the link closed. */
  onOrphaned(): void;
  /** Reports a supervisor with other keys. */
  warn(message: string): void;
}

/**
 * The link of a worker, a balancer or a port holder to its supervisor, and to each later one. It connects again until `close`, says hello,
 * and passes on only the messages of a supervisor with the cluster's key. It also keeps the process's pace in step with the cluster's.
 */
export class SupervisorLink {
  readonly #options: SupervisorLinkOptions;
  readonly #link: Link<FromSupervisor, ToSupervisor>;
  readonly #prover: Prover;
  #welcome: WelcomeKeys | null = null;
  #orphanTimer: InputTimeout | null;
  #isClosed = false;
  readonly #stopReports: readonly (() => void)[];
  #loopUse = performance.eventLoopUtilization();

  constructor(options: SupervisorLinkOptions) {
    const { role, name, incarnation } = options;
    this.#options = options;
    this.#prover = new Prover(peerNameOf(options), () => this.#welcome?.proofKey ?? null);
    const handlers: LinkHandlers<FromSupervisor> = {
      open: () => {
        const nonce = this.#prover.begin();
        this.send({
          kind: 'hello',
          role,
          name,
          incarnation,
          pid: process.pid,
          seen: options.seen(),
          nonce,
        });
      },
      message: (message) => this.#onMessage(message),
      close: () => {
        // Without a supervisor nobody would wake this process for the work of the others.
        processPace.markActive();
        const orphanMs = this.#isClosed ? 0 : (this.#welcome?.orphanMs ?? 0);
        if (orphanMs > 0) this.#orphanTimer ??= new InputTimeout(options.onOrphaned, orphanMs).unref();
      },
    };
    // The link must not keep a finished app alive. Until the welcome, the timer keeps the process running.
    this.#link = dial(socketPath(options.sockets, 'control'), handlers, { unref: role === 'app' });
    this.#orphanTimer = new InputTimeout(options.onOrphaned, welcomeMs);
    const reportActivity = (): void => void (processPace.consumeActivity() && this.send({ kind: 'active' }));
    this.#stopReports = [
      every(busyWindowMs, () => this.#wakeIfBusy()),
      every(activityMs, reportActivity),
      processPace.onChange(reportActivity),
      // Only an app's code blocks for long, and the watch costs each iteration of the loop a callback.
      ...(role === 'app' ? [watchQuietLag(processPace)] : []),
    ];
    processPace.onTurnDue = () => this.send({ kind: 'active', wantsTurn: true });
  }

  get connected(): boolean {
    return this.#link.connected;
  }

  /** Returns false and drops the message while disconnected. Messages that must arrive have to be repeated after each welcome. */
  send(message: ToSupervisor): boolean {
    return this.#link.send(message);
  }

  /** Writes the queued messages now. */
  flush(): void {
    this.#link.flush();
  }

  close(): void {
    this.#isClosed = true;
    for (const stop of this.#stopReports) stop();
    this.#cancelOrphanTimer();
    this.#link.close();
  }

  #onMessage(message: FromSupervisor): void {
    if (message.kind === 'challenge') {
      const proof = this.#prover.answer(message);
      if (proof === null) this.#options.warn('a supervisor with other keys was refused');
      this.send({ kind: 'proof', proof });
      return;
    }
    if (!this.#prover.isProven) return;
    if (message.kind === 'idle') {
      processPace.setQuiet(message.isIdle);
      return;
    }
    if (message.kind === 'ping') {
      processPace.recordLag(machineMs() - message.sentAtMs);
      if (message.wantsTurn) processPace.takeTurn();
      else this.#wakeIfBusy();
      this.send({ kind: 'pong', sequence: message.sequence });
      return;
    }
    processPace.markActive();
    if (message.kind === 'welcome') {
      this.#welcome = message;
      this.#cancelOrphanTimer();
    }
    if (message.kind === 'views') {
      const views = message.views.map(withUniformShape);
      for (const view of views) preparePlacement(view);
      this.#options.onMessage({ ...message, views });
    } else this.#options.onMessage(message);
  }

  #wakeIfBusy(): void {
    const now = performance.eventLoopUtilization();
    const { idle, active, utilization } = performance.eventLoopUtilization(now, this.#loopUse);
    if (idle + active < busyWindowMs / 2) return;
    this.#loopUse = now;
    if (utilization >= busyShare) processPace.markActive();
  }

  #cancelOrphanTimer(): void {
    this.#orphanTimer?.clear();
    this.#orphanTimer = null;
  }
}

import type { Welcome } from '@limpet/config';
import {
  assert,
  compareViews,
  type Death,
  type FromSupervisor,
  LimpetError,
  type ToSupervisor,
  type View,
  type ViewNumber,
} from '@limpet/core';
import { InputTimeout } from '@limpet/system';
import { SupervisorLink, socketPath, welcomeMs } from '@limpet/transport';
import type { WorkerIdentity } from './identity.ts';

type RunMessage = Extract<FromSupervisor, { kind: 'run' }>;

/** The worker's link to the supervisor. It reconnects for as long as the process lives. */
export interface ControlClient {
  readonly welcome: Welcome;
  readonly connected: boolean;
  /** Returns false and drops the message while disconnected. The caller has to repeat messages that must arrive. */
  send(message: ToSupervisor): boolean;
  /** Calls the listener at every later welcome, because a restarted supervisor has not seen earlier messages. */
  onWelcome(listener: () => void): void;
  /** Resolves when the app's code may run. */
  readonly mayRun: Promise<RunMessage>;
  /** Receives all messages except the handshake, `views`, `run` and `instance`. */
  onMessage(listener: (message: FromSupervisor) => void): void;
}

/**
 * Connects to the supervisor and resolves at its welcome. Rejects with LIMPET_NO_SUPERVISOR. `onOrphaned` is called after
 * `welcome.orphanMs` without a supervisor.
 */
export function connectControl(run: WorkerIdentity, views: ViewFeed, onOrphaned: () => void): Promise<ControlClient> {
  return new Promise((resolve, reject) => {
    const listeners: ((message: FromSupervisor) => void)[] = [];
    const welcomed: (() => void)[] = [];
    let isWelcomed = false;
    const { promise: mayRun, resolve: letRun } = Promise.withResolvers<RunMessage>();
    const onWelcome = (welcome: Welcome): void => {
      isWelcomed = true;
      if (welcome.awaitsRun !== true) letRun({ kind: 'run' });
      resolve({
        welcome,
        get connected() {
          return link.connected;
        },
        mayRun,
        send: (message) => link.send(message),
        onWelcome: (listener) => welcomed.push(listener),
        onMessage: (listener) => listeners.push(listener),
      });
      for (const listener of welcomed) listener();
    };
    const link = new SupervisorLink({
      role: 'app',
      name: run.node,
      incarnation: run.incarnation,
      sockets: run.sockets,
      seen: () => views.current,
      onMessage(message) {
        if (message.kind === 'run') letRun(message);
        else if (message.kind === 'instance') process.env.NODE_APP_INSTANCE = String(message.number);
        else if (message.kind === 'welcome') onWelcome(message as Welcome);
        else if (message.kind === 'views') views.apply(message.views, message.deaths);
        else for (const listener of listeners) listener(message);
      },
      onOrphaned() {
        if (isWelcomed) return onOrphaned();
        link.close();
        reject(new LimpetError('LIMPET_NO_SUPERVISOR', { path: socketPath(run.sockets, 'control'), ms: welcomeMs }));
      },
      warn: (message) => process.stderr.write(`limpet: ${message}\n`),
    });
  });
}

/** Receives new views in order, with the deaths that they report. */
export type ViewListener = (views: readonly View[], deaths: readonly Death[]) => void;

/** Holds the current view and notifies subscribers of newer ones. */
export class ViewFeed {
  /** Changed only by `apply`. */
  current: View | null = null;
  readonly #listeners = new Set<ViewListener>();

  /** Ignores views that are not newer than the current one, which a restarted supervisor sends again. */
  apply(views: readonly View[], deaths: readonly Death[]): void {
    const fresh: View[] = [];
    for (const view of views) {
      const order = this.current === null ? 1 : compareViews(view, this.current);
      if (order === 0) assert(sameContent(view, this.current), 'one view number names one content');
      if (order <= 0) continue;
      this.current = view;
      fresh.push(view);
    }
    if (fresh.length === 0) return;
    for (const listener of [...this.#listeners]) listener(fresh, deaths);
  }

  /** Returns a function that unsubscribes. */
  subscribe(listener: ViewListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  has(number: ViewNumber): boolean {
    return this.current !== null && compareViews(this.current, number) >= 0;
  }

  /** True once a view at least as new has come, false when `waitMs` are over. */
  waitFor(number: ViewNumber, waitMs: number): Promise<boolean> {
    if (this.has(number)) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (reached: boolean): void => {
        timer.clear();
        unsubscribe();
        resolve(reached);
      };
      const timer = new InputTimeout(() => end(false), waitMs);
      const unsubscribe = this.subscribe(() => {
        if (this.has(number)) end(true);
      });
    });
  }
}

const sameContent = (a: View, b: View | null): boolean => JSON.stringify(a) === JSON.stringify(b);

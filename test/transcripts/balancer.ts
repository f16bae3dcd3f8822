import {
  type AttemptNote,
  type AttemptResult,
  bufferOf,
  Cluster,
  type End,
  forwardOwnRequest,
  type NodeContext,
  RetryLane,
  SerialLane,
  SessionRequests,
} from '@limpet/balancer';
import { errorTable, type FromSupervisor, formatViewNumber, Suspects, type Welcome } from '@limpet/core';
import { type Upstream, Upstreams } from '../sim/upstreams.ts';
import { rankKey } from './names.ts';
import type { Ask, Stage } from './stage.ts';
import { lifetimes, type Worker } from './worker.ts';

const welcome: Welcome = {
  kind: 'welcome',
  rankKey,
  macKeys: [new Uint8Array(16).fill(4)],
  proofKey: new Uint8Array(16),
  cookieName: 'JSESSIONID',
  headerName: null,
  store: 'buddy',
  ...lifetimes,
  absoluteMs: 0,
  secureCookie: false,
  orphanMs: 0,
};

/** What a client learns of its request. */
export type Outcome = { readonly status: number; readonly text: string; readonly outcome: string | null };

/** A balancer: the product's routes, retry loop, lane and suspects, on connections without delay. */
export class Balancer {
  readonly name: string;
  readonly cluster: Cluster;
  readonly #stage: Stage;
  readonly #workers: ReadonlyMap<string, Worker>;
  readonly #relay: NodeContext<Upstream>;
  readonly #unreached = new Set<string>();

  constructor(stage: Stage, name: string, workers: ReadonlyMap<string, Worker>) {
    this.#stage = stage;
    this.name = name;
    this.#workers = workers;
    const upstreams = new Upstreams();
    this.cluster = new Cluster((view) => upstreams.keepOnly(view));
    this.cluster.welcome(welcome);
    this.#relay = {
      cluster: this.cluster,
      upstreams,
      suspects: new Suspects(),
      lane: new SerialLane(),
      sessions: new SessionRequests(),
      retries: new RetryLane(),
      log: {
        debug: () => {},
        warn: ((_: object, text: string) => stage.tell(`${name}: ${text}`)) as NodeContext<Upstream>['log']['warn'],
        error: () => {},
      },
      reset: () => {},
    };
  }

  tell(message: Extract<FromSupervisor, { kind: 'views' | 'settled' }>): void {
    const view = message.kind === 'views' ? message.views.at(-1) : undefined;
    if (view !== undefined) this.#stage.tell(`${this.name} routes by view ${formatViewNumber(view)}`);
    this.cluster.tell(message);
  }

  /** A client's request, to its end. */
  async take(ask: Ask): Promise<Outcome> {
    const { request: id, session, method } = ask;
    const own = { id, session, method, path: `/${ask.name}`, declared: false };
    const end = await forwardOwnRequest(this.#relay, own, (to, note, listener) => {
      void this.#attempt(to, note, ask).then((result) => listener.attemptEnded(result));
    });
    return outcomeOf(end);
  }

  async #attempt(to: Upstream, note: AttemptNote, ask: Ask): Promise<AttemptResult> {
    const worker = this.#workers.get(to.address);
    const which = note.attempt === 1 ? '' : `, attempt ${note.attempt}`;
    const words = `${this.name} → ${to.member.id}: ${ask.name} ${ask.method} by view ${formatViewNumber(note.view)}${which}`;
    if (worker?.isAlive !== true) {
      // It tries every quarter of a second: told once.
      if (!this.#unreached.has(words)) this.#stage.tell(`${words}; cannot be reached, nothing was sent`);
      this.#unreached.add(words);
      return { kind: 'unsent' };
    }
    this.#stage.tell(words);
    const result = await worker.serve(ask, note);
    if (result.kind === 'broken')
      this.#stage.tell(`${this.name}: the connection of ${ask.name} to ${to.member.id} ends without an answer`);
    return result;
  }
}

function outcomeOf(end: End): Outcome {
  switch (end.kind) {
    case 'held': {
      const text = Buffer.concat(end.body.map(bufferOf)).toString();
      return { status: end.head.status, text, outcome: null };
    }
    case 'page': {
      const retry = end.retryAfter === undefined ? '' : `, retry after ${end.retryAfter} s`;
      return { status: errorTable[end.code].status ?? 500, text: `${end.outcome}${retry}`, outcome: end.outcome };
    }
    default:
      throw new Error(`no story streams: ${end.kind}`);
  }
}

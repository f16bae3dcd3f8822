import {
  type AttemptInfo,
  type AttemptResult,
  bufferOf,
  ClientRefusals,
  ClusterState,
  CrashQuarantine,
  type NodeContext,
  RetryBudget,
  SessionRequests,
} from '@limpet/balancer';
import { CrashSuspects, type FromSupervisor, type RequestId, type SessionId, type ToSupervisor } from '@limpet/core';
import { ReconnectingLink } from '../machine/link.ts';
import type { Process } from '../machine/process.ts';
import { Thread } from '../machine/scheduler.ts';
import { SimConnection } from './connection.ts';
import { hello } from './hello.ts';
import { forwardSimulatedRequest } from './simulated-request.ts';
import { type SimUpstream, SimUpstreams } from './upstreams.ts';
import { type AppRequest, type AppResponseBody, type ClientOutcome, decodeBody, type SimResponse } from './wire.ts';
import type { World } from './world.ts';

/** Each kind has a route of its own: one that ends workers is never answered, by which the product knows it (P21). */
const pathOf = ({ declared, kind }: AppRequest): string => `${declared ? '/declared' : ''}/${kind}`;

/** A balancer: the product's routes, retry loop, lane and suspects, on virtual connections. */
export class SimBalancer {
  readonly world: World;
  readonly process: Process;
  readonly thread: Thread;
  readonly name: string;
  readonly cluster: ClusterState;
  /** With a request under way on it. */
  readonly connections = new Set<SimConnection>();
  readonly #relay: NodeContext;
  readonly control: ReconnectingLink<ToSupervisor, FromSupervisor>;

  constructor(world: World, process: Process, name: string, incarnation: number) {
    this.world = world;
    this.process = process;
    this.name = name;
    this.thread = new Thread(process.name, process, true);
    const upstreams = new SimUpstreams();
    this.cluster = new ClusterState((view) => upstreams.keepOnly(view));
    this.cluster.welcome(world.welcome);
    this.#relay = {
      cluster: this.cluster,
      upstreams,
      refusals: new ClientRefusals({ warn: () => {} }),
      suspects: new CrashSuspects(),
      eventStreams: new Set(),
      polls: new Set(),
      quarantine: new CrashQuarantine(),
      sessions: new SessionRequests(),
      retries: new RetryBudget(),
      log: { debug: () => {}, warn: () => {}, error: () => {} } as unknown as NodeContext['log'],
      moveUser: () => false,
      reportReset: ({ member }) =>
        this.control.send({ kind: 'reset', node: member.id, incarnation: member.incarnation }),
    };
    this.control = new ReconnectingLink(world.network, this.thread, () => world.supervisorPort(), {
      open: (send) => send(hello('balancer', { name, incarnation }, this.cluster.view)),
      message: (message) => {
        if (message.kind === 'views') for (const view of message.views) world.watch.seesView(process.name, view);
        if (message.kind === 'views' || message.kind === 'settled' || message.kind === 'suspects')
          this.cluster.onMessage(message);
      },
      close: () => {},
    });
  }

  /** Whether it has had enough of a route or a session whose requests have ended workers (P21). */
  refuses(ask: AppRequest, session: SessionId | null): boolean {
    const route = CrashSuspects.route(ask.method, pathOf(ask));
    return this.#relay.suspects.standing(route, session, this.world.scheduler.nowMs).kind === 'refused';
  }

  /** It has views, so it listens. */
  get isListening(): boolean {
    return this.process.isAlive && this.cluster.table !== null;
  }

  /** A client's request has come. Calls back once, on this thread. */
  take(ask: AppRequest, session: SessionId | null, done: (outcome: ClientOutcome, request: RequestId) => void): void {
    const { world } = this;
    const request = world.requestId();
    const bodies: AppResponseBody[] = [];
    const own = { id: request, session, method: ask.method, path: pathOf(ask), declared: ask.declared };
    const forwarded = forwardSimulatedRequest(this.#relay, own, (to, note, listener) => {
      this.#attempt(to as SimUpstream, note, request, session, ask, bodies).then(
        (result) => listener.attemptEnded(result),
        (error: unknown) => world.crashed(error),
      );
    });
    const over = forwarded.then((end) => {
      switch (end.kind) {
        case 'buffered':
          for (const bytes of end.body) bodies.push(decodeBody(bufferOf(bytes)));
          return done(end.head.status === 200 ? { kind: 'answered', bodies } : failed(end.head.status), request);
        case 'page':
          return done({ kind: 'refused', outcome: end.outcome }, request);
        case 'cut':
          return done({ kind: 'broken', bodies }, request);
        case 'done':
          return done({ kind: isWhole.has(bodies) ? 'answered' : 'broken', bodies }, request);
      }
    });
    over.catch((error: unknown) => world.crashed(error));
  }

  #checkQueue(to: SimUpstream, { tag }: AppRequest): void {
    const { world } = this;
    if (to.queue.requests.length > 0) world.count('attempts with a queue behind them');
    if (to.whenRemoved.size >= world.settings.nodeRequests)
      world.fail('queue', `${this.name} sends ${tag} to ${to.address}, which is at its limit`);
    if (!this.cluster.isListed(to.member))
      world.fail('queue', `${this.name} sends ${tag} to ${to.address}, which is no member`);
  }

  /** One attempt at one worker: what balancer/proxy/attempt.ts makes of the bytes that come back. */
  #attempt(
    to: SimUpstream,
    note: AttemptInfo,
    request: RequestId,
    session: SessionId | null,
    ask: AppRequest,
    bodies: AppResponseBody[],
  ): Promise<AttemptResult> {
    const { world } = this;
    if (world.settings.nodeRequests > 0) this.#checkQueue(to, ask);
    const worker = world.workers.get(to.address);
    if (worker === undefined || !worker.process.isAlive) return Promise.resolve({ kind: 'unsent' });
    world.log.line(
      this.name,
      `sends ${ask.tag} to ${to.address}${note.attempt > 1 ? `, attempt ${note.attempt}` : ''}`,
    );
    return new Promise((resolve) => {
      const attempt = new SimAttempt(request, bodies, (result) => {
        to.whenRemoved.delete(giveUp);
        this.connections.delete(connection);
        if (result.kind !== 'buffered') world.log.line(this.name, `${ask.tag} at ${to.address}: ${describe(result)}`);
        resolve(result);
      });
      // The dead are given up once what they had written has been read.
      const giveUp = () => {
        const twice = () => world.scheduler.at(0.002, this.thread, () => attempt.giveUp());
        world.scheduler.at(0.002, this.thread, twice);
      };
      to.whenRemoved.add(giveUp);
      const { view, attempt: number, prior, deadlineMs } = note;
      const wire = { request, session, view, attempt: number, prior, deadlineMs, ask };
      const connection = new SimConnection(world.network, this.thread, worker, wire, attempt);
      this.connections.add(connection);
    });
  }
}

/** Answers relayed as they came, to their end. */
const isWhole = new WeakSet<readonly AppResponseBody[]>();

const failed = (status: number): ClientOutcome => ({ kind: 'refused', outcome: `status ${status}` });

const describe = (result: AttemptResult): string =>
  result.kind === 'verdict'
    ? `verdict ${result.outcome}`
    : result.kind === 'broken'
      ? `connection lost, ${result.back} received`
      : result.kind;

/** What has come back of one attempt. */
class SimAttempt {
  readonly #request: RequestId;
  readonly #bodies: AppResponseBody[];
  readonly #done: (result: AttemptResult) => void;
  #head: (SimResponse & { readonly kind: 'head' }) | null = null;
  #back: 'nothing' | 'head' | 'part' = 'nothing';
  #pieces: Uint8Array[] = [];
  #isOver = false;

  constructor(request: RequestId, bodies: AppResponseBody[], done: (result: AttemptResult) => void) {
    this.#request = request;
    this.#bodies = bodies;
    this.#done = done;
  }

  answered(message: SimResponse): void {
    if (this.#isOver) return;
    switch (message.kind) {
      case 'head':
        this.#back = 'head';
        if (message.echo !== this.#request) this.#finish({ kind: 'malformed', why: 'another request id' });
        this.#head = message;
        return;
      case 'piece':
        this.#back = 'part';
        if (this.#head?.isStream) this.#bodies.push(decodeBody(message.body));
        else this.#pieces.push(message.body);
        return;
      case 'end':
        this.#ended();
    }
  }

  #ended(): void {
    const head = this.#head;
    if (head === null) return;
    if (head.status === 421 && head.verdict === 'not-executed') {
      this.#finish({ kind: 'refused', view: head.view });
    } else if (head.verdict !== null) {
      const outcome = head.verdict as 'unknown';
      this.#finish({ kind: 'verdict', outcome, isLate: head.status === 504 });
    } else if (head.isStream) {
      isWhole.add(this.#bodies);
      this.#finish({ kind: 'relayed' });
    } else {
      const response = { status: head.status, lines: [] as readonly string[] } as Extract<
        AttemptResult,
        { kind: 'buffered' }
      >['head'];
      this.#finish({ kind: 'buffered', head: response, body: this.#pieces.map((piece) => Buffer.from(piece)) });
    }
  }

  /** The connection has ended. A verdict needs no more than its head. */
  ended(): void {
    if (this.#head !== null && this.#head.verdict !== null) this.#ended();
    this.#finish({ kind: 'broken', back: this.#back, out: this.#head?.isStream === true });
  }

  giveUp(): void {
    if (this.#back === 'nothing') this.ended();
  }

  #finish(result: AttemptResult): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#done(result);
  }
}

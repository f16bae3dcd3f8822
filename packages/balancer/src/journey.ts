import {
  type AttemptEnd,
  decideNext,
  decideOutcome,
  decideRoute,
  decideSuspicion,
  isAccusing,
  isHarmless,
  isIdempotent,
  type Member,
  type NodeId,
  type Prior,
  type RequestId,
  Suspects,
  unreachable,
  type View,
  type ViewNumber,
} from '@limpet/core';
import { accuse, whoOf } from './accuse.ts';
import { Patience } from './cluster.ts';
import { isOwnWant } from './connect-within.ts';
import type { Downstream } from './downstream.ts';
import { type End, endOf, endRefused, endWith } from './end.ts';
import type { AttemptResult, Passage } from './exchange.ts';
import type { Destination, Relay } from './journey-shared.ts';
import { holdPlace } from './lane.ts';
import { deathProofMs, laneHoldMs, retryHoldMs } from './limits.ts';
import { noteLargeHead } from './note-limit.ts';
import type { NodeVisit } from './pools/node-affinity.ts';
import { signedInPlaces } from './signed-connections.ts';
import type { Way } from './traffic.ts';
import type { Upstream } from './upstreams.ts';
import { Waits } from './waits.ts';
import { warnSparingly } from './warn-sparingly.ts';
import type { AttemptNote } from './worker-side.ts';

export type { Destination, Relay } from './journey-shared.ts';

/** What a journey needs to know of its request. */
export type Traveller = Pick<Passage, 'id' | 'session' | 'skipSession' | 'greeting' | 'declared' | 'replayable'> & {
  readonly head: Pick<Passage['head'], 'method' | 'path' | 'client'>;
};

/** Makes one attempt at one worker. */
export type Send<To extends Destination = Upstream> = (to: To, note: AttemptNote) => Promise<AttemptResult>;

/** What a journey needs to know of the client. */
export type Client = Pick<Downstream, 'isGone' | 'cut' | 'connection'>;

/** What is known of a user without a session of Limpet. */
type Visit = Pick<NodeVisit, 'isHeld' | 'place' | 'readBody'>;

const nowhere: readonly Member[] = [];

/** Where an attempt goes, and the view that says so. */
interface Place {
  readonly member: Member;
  readonly view: View;
}

/** One request, or one upgrade, over its attempts. */
export class Journey<To extends Destination = Upstream> implements Way {
  node: NodeId | null = null;
  retries = 0;
  failovers = 0;
  readonly #shared: Relay<To>;
  readonly #passage: Traveller;
  readonly #send: Send<To>;
  readonly #down: Client;
  readonly #visit: Visit | null;
  readonly #patience: Patience;
  readonly #waits: Waits;
  readonly #route: string;
  /** Attempts that a worker may have run. */
  #runs = 0;
  /** Another attempt is not the first: it takes its turn among the repetitions. */
  #isRetry = false;
  /** A worker that lives may still run it. */
  #mayRun = false;
  #prior: Prior | null = null;
  /** Workers that died under this request. */
  #deaths = 0;
  /** Addresses of those that it may have ended. */
  readonly #ended: string[] = [];
  /** Those that it certainly did not end. */
  #cleared = 0;
  #avoid: NodeId | null = null;
  #releaseLane: (() => void) | null = null;
  /** Has been sent through the lane, as every attempt must be from then on. */
  #isSerial = false;

  constructor(
    shared: Relay<To>,
    passage: Traveller,
    send: Send<To>,
    down: Client,
    deadlineMs: number,
    visit: Visit | null = null,
  ) {
    this.#shared = shared;
    this.#passage = passage;
    this.#send = send;
    this.#down = down;
    this.#visit = visit;
    this.#patience = new Patience(shared.cluster, deadlineMs);
    this.#waits = new Waits(shared.cluster, this.#patience, () => this.#isHeld);
    this.#route = Suspects.route(passage.head.method, passage.head.path);
  }

  get request(): RequestId {
    return this.#passage.id;
  }

  async run(): Promise<End> {
    const standing = this.#shared.suspects.standing(this.#route, this.#passage.session, performance.now());
    if (standing.kind === 'refused') {
      const seconds = Math.ceil(standing.forMs / 1000);
      return { kind: 'page', code: 'LIMPET_REFUSED', outcome: 'not-executed', retryAfter: seconds };
    }
    const { retries } = this.#shared;
    retries.underWay += 1;
    try {
      if (standing.kind === 'watched' && !(await this.#enterLane())) return this.#giveUp('LIMPET_NOT_EXECUTED');
      for (;;) {
        const end = await this.#attempt();
        if (end !== null) return end;
        if (this.#isUnwanted) return { kind: 'done' };
      }
    } finally {
      retries.underWay -= 1;
      this.#releaseLane?.();
    }
  }

  /** What its user has stored is at one node alone. */
  get #isHeld(): boolean {
    return this.#passage.session !== null || this.#visit?.isHeld === true;
  }

  /** Nobody is there for the answer, and what the request is to bring about can be asked for again. */
  get #isUnwanted(): boolean {
    return this.#down.isGone && isIdempotent(this.#passage.head.method);
  }

  /** One attempt. Null: another is to follow. */
  #attempt(): Promise<End | null> {
    return this.#isRetry ? this.#repeat() : this.#attemptAt(() => {});
  }

  async #repeat(): Promise<End | null> {
    const { retries } = this.#shared;
    const release = await this.#patience.charge(retries.acquire(this.#patience.leftMs));
    if (release === null) return this.#giveUp('LIMPET_OVERLOADED');
    const give = holdPlace(release, retryHoldMs);
    return this.#attemptAt(give).finally(give);
  }

  /** `sent`: called once the worker is done with it. */
  async #attemptAt(sent: () => void): Promise<End | null> {
    // Nearly every request waits for nothing but its answer: a promise less for each is time for others.
    const placed = this.#shared.cluster.hasHomes ? this.#pick() : await this.#place();
    if (placed === null) return this.#giveUp('LIMPET_NO_NODE');
    // It left while this waited, and says so once: an endless answer would run for nobody, and hold its places for ever.
    if (this.#isUnwanted) return { kind: 'done' };
    const { member, view } = placed;
    const upstream = this.#shared.upstreams.get(member);
    if (upstream.isFull) return this.#giveUp('LIMPET_OVERLOADED');
    if (this.node !== null) this.retries += 1;
    if (this.node !== null && this.node !== member.id) this.failovers += 1;
    this.node = member.id;
    upstream.inFlight += 1;
    try {
      // Above 1 the worker asks its log before it runs anything, so attempts at which nothing ran do not count.
      const attempt = this.#prior === null ? 1 : this.#runs + 1;
      const note = { view, attempt, prior: this.#prior, deadlineMs: this.#patience.leftMs };
      const result = await this.#send(upstream, note);
      sent();
      const end = this.#conclude(result, upstream, view);
      return end instanceof Promise ? await end : end;
    } finally {
      upstream.inFlight -= 1;
    }
  }

  /** The member for the next attempt, waiting for a view that has one. */
  async #place(): Promise<Place | null> {
    const { cluster } = this.#shared;
    return (await this.#patience.until(() => cluster.hasHomes)) ? this.#pick() : null;
  }

  #pick(): Place | null {
    const { table } = this.#shared.cluster;
    if (table === null) return null;
    const signedIn = this.#findSignedIn(table.view);
    const known = this.#visit?.place(table, this.#avoid, signedIn) ?? signedIn[0] ?? null;
    if (known !== null) return { member: known, view: table.view };
    const draws: [number, number] = [Math.random(), Math.random()];
    const inFlight = (member: Member) => this.#shared.upstreams.inFlight(member);
    const { session, greeting } = this.#passage;
    const newcomer = { arm: greeting?.arm ?? null, avoid: this.#avoid };
    const route = decideRoute(table, session, inFlight, draws, newcomer);
    return route.kind === 'none' ? null : { member: route.member, view: table.view };
  }

  /** Where a client without a session has signed in its connection. */
  #findSignedIn({ ring, members }: View): readonly Member[] {
    const { session, head } = this.#passage;
    const places = session === null ? signedInPlaces(this.#down.connection, head.client) : null;
    if (places === null) return nowhere;
    const others = ring.flatMap((id) => (id === this.#avoid ? [] : (members[id] ?? [])));
    return others.filter((member) => places.has(this.#shared.upstreams.get(member)));
  }

  #conclude(result: AttemptResult, upstream: To, view: View): End | null | Promise<End | null> {
    switch (result.kind) {
      case 'held':
        noteLargeHead(this.#shared.log, this.node, result.head.lines);
        this.#visit?.readBody(result.body);
        this.#shared.suspects.served(this.#route, this.#passage.session);
        return result;
      case 'relayed':
        this.#shared.suspects.served(this.#route, this.#passage.session);
        return { kind: 'done' };
      case 'gone':
        return { kind: 'done' };
      case 'too-large':
        // What the app made of the part that it got is its own affair.
        return result.out ? { kind: 'cut' } : { kind: 'page', code: 'LIMPET_BODY_TOO_LARGE', outcome: 'unknown' };
      case 'verdict':
        // Nothing ran there, and our earlier attempts decide what may be said of the whole request.
        if (result.outcome === 'not-executed') return this.#giveUp('LIMPET_NOT_EXECUTED');
        if (result.outcome === 'schema') return this.#giveUp('LIMPET_SESSION_SCHEMA');
        if (result.outcome === 'reused') return { kind: 'page', code: 'LIMPET_KEY_REUSED', outcome: 'not-executed' };
        if (result.outcome === 'unwritable')
          return { kind: 'page', code: 'LIMPET_SESSION_LOG_FULL', outcome: 'full', retryAfter: 1 };
        return endOf(result.outcome, result.isLate);
      case 'ended':
        this.#passage.skipSession?.();
        // Nothing has gone wrong there: the next node is no failover.
        this.node = null;
        return null;
      case 'refused':
        this.#waits.reroutes += 1;
        return this.#follow({ kind: 'refused' }, upstream, result.view);
      case 'unsent':
        if (isOwnWant(result.why)) {
          // At the same node it would wait again, behind later requests. One that needs no certain node tries another.
          if (this.#isHeld || this.#avoid !== null) return this.#giveUp('LIMPET_OVERLOADED');
          this.#avoid = upstream.member.id;
          return null;
        }
        this.#waits.noteUnsent(view);
        this.#avoid = upstream.member.id;
        this.#shared.reset(upstream);
        return this.#follow({ kind: 'unsent' }, upstream);
      case 'broken':
        this.#runs += 1;
        this.#avoid = upstream.member.id;
        this.#shared.reset(upstream);
        if (result.out) return this.#cutAfter(upstream);
        return this.#proof(result.back, upstream).then((end) => this.#follow(end, upstream));
      case 'late':
      case 'malformed':
        this.#runs += 1;
        if (result.kind === 'malformed') {
          const about = { request: this.request, node: upstream.member.id, why: result.why };
          warnSparingly(this.#shared.log, `answer ${about.node} ${about.why}`, about, 'refused an answer');
        }
        return this.#follow({ kind: result.kind }, upstream);
      default:
        return unreachable(result);
    }
  }

  /** Part of the answer is out. What the death says about the request is noted all the same. */
  async #cutAfter(upstream: To): Promise<End> {
    this.#down.cut();
    const end = await this.#proof('part', upstream);
    if (end.kind === 'died' && end.suspicion === 'alone') this.#tellCulprit();
    return { kind: 'done' };
  }

  /** Waits for the proof of the worker's death: a broken connection alone proves nothing (P7). */
  async #proof(back: 'nothing' | 'head' | 'part', upstream: To): Promise<AttemptEnd> {
    const { cluster } = this.#shared;
    const isRemoved = await this.#patience.until(() => !cluster.isListed(upstream.member), deathProofMs);
    if (!isRemoved) {
      this.#mayRun = true;
      return { kind: 'reset', back };
    }
    const inFlight = upstream.inFlightAtDeath ?? upstream.inFlight;
    const found = decideSuspicion(cluster.deathOf(upstream.member), this.#passage.id, inFlight);
    const about = { route: this.#route, isSerial: this.#isSerial, ended: upstream.address };
    const suspicion = accuse(this.#shared, this.#passage, found, about);
    this.#deaths += 1;
    if (isAccusing(suspicion)) this.#ended.push(upstream.address);
    else if (suspicion === 'none') this.#cleared += 1;
    return { kind: 'died', back, suspicion };
  }

  /** Does what the table says. `named`: the view that the worker told of. */
  async #follow(end: AttemptEnd, upstream: To, named: ViewNumber | null = null): Promise<End | null> {
    const { head, session, declared } = this.#passage;
    const next = decideNext({
      method: head.method,
      declared,
      hasSession: session !== null,
      replayable: this.#passage.replayable,
      out: false,
      end,
      attempts: this.#runs,
      reroutes: this.#waits.reroutes,
      unsent: this.#waits.unsent,
      deaths: this.#deaths,
      suspected: this.#ended.length,
      cleared: this.#cleared,
      prior: this.#prior,
      mayRun: this.#mayRun,
    });
    if (next.kind === 'cut') return next;
    if (next.kind === 'answer') {
      if (next.culprit) await this.#holdBack();
      return end.kind === 'malformed' ? endRefused(next) : endWith(next);
    }
    this.#shared.log.debug(
      { request: this.request, node: upstream.member.id, end: end.kind },
      'another attempt follows',
    );
    this.#prior = next.prior;
    this.#releaseLane?.();
    this.#releaseLane = null;
    this.#isRetry = true;
    if (!(await this.#waits.until(next.wait, upstream.member, named))) return this.#giveUp('LIMPET_NOT_EXECUTED');
    // Once a suspect, in every further attempt: a 421 must not let it out of the lane.
    if ((next.serial || this.#isSerial) && !(await this.#enterLane())) return this.#giveUp('LIMPET_NOT_EXECUTED');
    return null;
  }

  async #enterLane(): Promise<boolean> {
    this.#isSerial = true;
    const { cluster, lane } = this.#shared;
    const release = await this.#patience.charge(lane.acquire(this.#patience.leftMs));
    if (release === null) return false;
    if (!(await this.#patience.until(() => cluster.isWhole))) {
      release();
      return false;
    }
    this.#releaseLane = holdPlace(release, laneHoldMs);
    return true;
  }

  /** A certain culprit learns nothing before the cluster is whole again: a client in a loop must not outrun the copies. */
  async #holdBack(): Promise<void> {
    this.#tellCulprit();
    const { cluster } = this.#shared;
    await this.#patience.until(() => cluster.isWhole);
  }

  #tellCulprit(): void {
    const who = whoOf(this.#passage);
    this.#shared.log.warn({ ...who, ended: this.#ended }, 'a request ended the node that ran it');
  }

  #giveUp(code: 'LIMPET_NO_NODE' | 'LIMPET_OVERLOADED' | 'LIMPET_NOT_EXECUTED' | 'LIMPET_SESSION_SCHEMA'): End {
    const { method } = this.#passage.head;
    const told = decideOutcome(this.#prior, isHarmless({ method, mayRun: this.#mayRun }));
    return told.outcome === 'not-executed'
      ? { kind: 'page', code, outcome: told.outcome, retryAfter: 1 }
      : endWith(told);
  }
}

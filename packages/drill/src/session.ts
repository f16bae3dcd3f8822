import { setTimeout as sleep } from 'node:timers/promises';
import type { Reply } from './client.ts';
import { CookieJar } from './client.ts';
import { endOperation, type HistoryEntry, type OperationResult } from './history.ts';
import { Linearizer } from './linearizer.ts';
import { listMax, type ModelState, type Operation } from './model.ts';
import { countFailure, fetchPage, formatReply, type ReaderContext, sendRead } from './reader.ts';
import type { SessionRegistry } from './session-registry.ts';

export interface DrillContext extends ReaderContext {
  /** Path of the drill's endpoint. */
  readonly endpoint: string;
  readonly registry: SessionRegistry;
}

/** Recent requests kept as evidence for an anomaly. */
const entriesKept = 60;
/** A write with an Idempotency-Key may be repeated. */
const keyedTries = 8;
/** Sign-out attempts before the session is left to expire. */
const logoutTries = 5;
/** Delay between attempts. */
const againMs = 100;

export interface OperationOptions {
  /** Milliseconds that the handler takes. */
  readonly ms?: number;
  /** With an Idempotency-Key, the request is retried until its outcome is known. */
  readonly key?: string;
  /** Simulated time to load the page's data if the session does not have it. */
  readonly dataMs?: number;
}

/** Sends, records and checks all requests of one session, from sign-in to sign-out. */
export class DrillSession {
  readonly user: string;
  readonly #context: DrillContext;
  readonly #length: number;
  readonly #linearizer = new Linearizer();
  readonly #entries: HistoryEntry[] = [];
  readonly #jar = new CookieJar();
  /** The incarnation that answered last. */
  #by: string | null = null;
  #requests = 0;
  #begunAt = 0;
  /** Time of the last answered request. */
  #usedAt = 0;
  #isSpoilt = false;
  #isOver = false;

  /** The session may be signed out after `length` requests. */
  constructor(context: DrillContext, user: string, length: number) {
    this.#context = context;
    this.user = user;
    this.#length = length;
  }

  get isLong(): boolean {
    return this.#requests >= this.#length;
  }

  get by(): string | null {
    return this.#by;
  }

  get cookie(): string | null {
    return this.#jar.header;
  }

  /** True after a sign-out, a failed sign-in or `giveUp`. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** True after an anomaly. The session must then be signed out. */
  get isSpoilt(): boolean {
    return this.#isSpoilt;
  }

  /** Whether to sign the session out before it reaches its absolute timeout. */
  get isOld(): boolean {
    return this.#context.registry.isOld(this.#begunAt, performance.now());
  }

  /** Whether the session cannot have expired. */
  get isSurelyThere(): boolean {
    return this.#context.registry.isSurelyThere(this.#usedAt, this.#begunAt, performance.now());
  }

  /** Number of writes whose outcome is still unknown. */
  get undecided(): number {
    return this.#linearizer.undecided;
  }

  async login(): Promise<void> {
    const { registry } = this.#context;
    this.#begunAt = performance.now();
    this.#usedAt = this.#begunAt;
    registry.began(this.#begunAt);
    const ending = await this.do({ kind: 'login', user: this.user });
    if (ending.kind === 'answered' && this.cookie !== null) return;
    this.#isOver = true;
    if (ending.kind === 'refused') registry.neverWas();
    else registry.isLeft(performance.now());
  }

  /** Reads the session, signs out, and verifies that with the old cookie, retrying if needed. Returns whether the session is gone. */
  async logout(): Promise<boolean> {
    const { registry } = this.#context;
    this.#isOver = true;
    await this.do({ kind: 'read' });
    for (let round = 1; round <= logoutTries; round += 1) {
      if (round > 1) await sleep(againMs * round);
      await this.do({ kind: 'logout' });
      if (await this.isGone()) {
        registry.hasEnded(performance.now());
        return true;
      }
    }
    registry.isLeft(performance.now());
    return false;
  }

  /** Whether a request with this session's old cookie finds no session. */
  async isGone(): Promise<boolean> {
    const ending = await this.do({ kind: 'read' });
    return ending.kind === 'answered' && ending.shown === null;
  }

  /** Abandons a session that may have expired, because a loss could no longer be told from expiry. */
  giveUp(): void {
    const { registry, counters } = this.#context;
    this.#isOver = true;
    counters.undecided += 1;
    counters.addNote(`${this.user} sent no request for ${Math.round((performance.now() - this.#usedAt) / 1_000)} s`);
    registry.isLeft(performance.now());
  }

  /** Requests a page of the app without checking the session. Resolves to whether the app responded. */
  async page(path: string): Promise<boolean> {
    const ms = await fetchPage(this.#context, path, this.#jar);
    if (ms !== null) this.#context.counters.latency.add(ms);
    return ms !== null;
  }

  /** Sends one request of this session and waits for its end. */
  async do(operation: Operation, options: OperationOptions = {}): Promise<OperationResult> {
    const { counters, outages } = this.#context;
    const id = this.#linearizer.invoke(operation);
    const invokedAt = performance.now();
    const before = this.#by;
    this.#requests += 1;
    counters.requests += 1;
    if (options.key !== undefined) counters.keyed += 1;
    const reply = await this.#ask(operation, options);
    const endedAt = performance.now();
    const response = readReply(reply);
    if (response.by !== null) {
      this.#by = response.by;
      this.#usedAt = Math.max(this.#usedAt, invokedAt);
      outages.served(before, response.by, invokedAt, endedAt);
      counters.latency.add(endedAt - invokedAt - (options.ms ?? 0));
    }
    if (response.isWarm !== null) counters[response.isWarm ? 'warm' : 'cold'] += 1;
    // Keep the old cookie after a sign-out, to verify that the session is gone.
    if (reply.kind === 'answer' && !this.#isOver) this.#jar.store(reply.cookies);
    this.#count(operation, reply, response.ending);
    this.#check(id, { operation, invokedAt, endedAt, ending: response.ending });
    return response.ending;
  }

  async #ask(operation: Operation, options: OperationOptions): Promise<Reply> {
    const isRead = operation.kind === 'read';
    const { key, ms, dataMs } = options;
    const more = `${ms === undefined ? '' : `&ms=${ms}`}${dataMs === undefined ? '' : `&data=${dataMs}`}`;
    const path = `/${this.#context.endpoint}/${pathOf(operation)}${more}`;
    const asked = {
      method: isRead ? 'GET' : 'POST',
      path,
      cookie: this.cookie,
      ...(key !== undefined && { key }),
    } as const;
    if (isRead) return await sendRead(this.#context, asked);
    const { client, counters, outages } = this.#context;
    const tries = key === undefined ? 1 : keyedTries;
    for (let round = 1; ; round += 1) {
      const reply = await client.ask(asked);
      if (reply.kind === 'cut' && outages.isBalancerDown) counters.cutByBalancer += 1;
      else if (!isUnsettled(reply)) return reply;
      if (round === tries) return reply;
      await sleep(againMs * round);
    }
  }

  #count(operation: Operation, reply: Reply, ending: OperationResult): void {
    const { counters, outages } = this.#context;
    if (operation.kind === 'read') {
      if (ending.kind !== 'answered')
        countFailure(this.#context, this.#isOver ? 'read after a sign-out' : 'read', reply);
      return;
    }
    counters.wrote(ending);
    const isExpected =
      reply.kind === 'answer'
        ? reply.status === 200 || reply.outcome !== null
        : reply.kind === 'cut' && outages.isBalancerDown;
    if (!isExpected) counters.addNote(`${operation.kind}: ${formatReply(reply)}`);
  }

  #check(id: number, entry: HistoryEntry): void {
    const { counters } = this.#context;
    this.#entries.push(entry);
    if (this.#entries.length > entriesKept) this.#entries.shift();
    if (entry.ending.kind === 'answered') counters.checked += 1;
    const anomaly = endOperation(this.#linearizer, id, entry.ending);
    if (anomaly === null) return;
    counters.add(anomaly, this.user, [...this.#entries]);
    this.#isSpoilt = true;
  }
}

/** Whether a write with an Idempotency-Key must be retried to learn its outcome. */
const isUnsettled = (reply: Reply): boolean => reply.kind !== 'answer' || reply.outcome !== null;

function pathOf(operation: Operation): string {
  switch (operation.kind) {
    case 'login':
      return `login?user=${operation.user}`;
    case 'append':
      return `append?value=${operation.value}&keep=${listMax}`;
    default:
      return `${operation.kind}?`;
  }
}

interface EndpointResponse {
  readonly shown: ModelState;
  readonly by: string;
  readonly isWarm?: boolean;
}

interface ReadReply {
  readonly ending: OperationResult;
  /** The incarnation that responded. */
  readonly by: string | null;
  /** Whether the page had its data in the session; null: it needs none. */
  readonly isWarm: boolean | null;
}

function readReply(reply: Reply): ReadReply {
  switch (reply.kind) {
    case 'refused':
      return { ending: { kind: 'refused' }, by: null, isWarm: null };
    case 'cut':
    case 'late':
      return { ending: { kind: 'unknown' }, by: null, isWarm: null };
    case 'answer': {
      if (reply.status === 200) {
        const { shown, by, isWarm = null } = JSON.parse(reply.text) as EndpointResponse;
        return { ending: { kind: 'answered', shown }, by, isWarm };
      }
      const kind = reply.outcome === 'not-executed' ? 'refused' : reply.outcome === 'executed' ? 'ran' : 'unknown';
      return { ending: { kind }, by: null, isWarm: null };
    }
  }
}

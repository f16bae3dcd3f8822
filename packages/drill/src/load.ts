import { setTimeout as sleep } from 'node:timers/promises';
import { suspicionMs } from '@limpet/core';
import { CookieJar } from './client.ts';
import { ClosedLoop, waitUntil } from './closed-loop.ts';
import type { Operation } from './model.ts';
import type { Random } from './random.ts';
import { fetchPage } from './reader.ts';
import { type DrillContext, DrillSession, type OperationOptions } from './session.ts';

export interface DrillLoadOptions {
  readonly sessions: number;
  readonly connections: number;
  /** Requests per second over all connections. Each connection waits for a response before its next request. */
  readonly rate: number;
  /** Additional paths of the app to request. */
  readonly paths: readonly string[];
}

/** Requests until a user signs out and another signs in. The number is random, so that sign-outs happen throughout the run. */
const requestsPerVisit = { least: 20, most: 780 } as const;
/** A session with more unknown writes is signed out, because each doubles the work of checking it. */
const undecidedMax = 3;
/** Probabilities per turn. */
const pairShare = 0.1;
const slowShare = 0.05;
const keyedShare = 0.1;
const pathShare = 0.1;
/** Reads of destroyed sessions, which must never reappear. */
const endedReadShare = 0.01;
/** The longest that a handler of the drill takes, in milliseconds. */
const slowMs = 60;
/** A session that crashed workers is refused for `suspicionMs`. Its sign-out waits this much longer. */
const suspicionMarginMs = 5_000;

/** Holds the sessions of one user, one after the other. */
interface UserSlot {
  session: DrillSession | null;
}

/** The users of a drill: they sign in, read, write and sign out at random. */
export class DrillLoad {
  readonly #context: DrillContext;
  readonly #options: DrillLoadOptions;
  readonly #random: Random;
  readonly #loop: ClosedLoop<UserSlot>;
  /** The most recently ended sessions, oldest first; at most as many as there are live ones. */
  readonly #departed: DrillSession[] = [];
  /** Sessions to sign out later, ordered by due time. */
  readonly #waiting: { readonly visit: DrillSession; readonly dueAt: number }[] = [];
  #users = 0;
  #values = 0;

  constructor(context: DrillContext, options: DrillLoadOptions, random: Random) {
    this.#context = context;
    this.#options = options;
    this.#random = random;
    const slots = Array.from({ length: options.sessions }, (): UserSlot => ({ session: null }));
    this.#loop = new ClosedLoop(slots, options.connections);
  }

  get #signedIn(): readonly DrillSession[] {
    return this.#loop.users.flatMap(({ session }) => (session === null || session.isOver ? [] : session));
  }

  /** Starts the load, and resolves once every user has signed in. */
  async start(): Promise<void> {
    this.#loop.start(() => this.#openConnection());
    await waitUntil(() => this.#loop.users.every(({ session }) => session !== null));
  }

  /** Makes a few users of these incarnations send a request now, so that the measured recovery does not depend on their pace. */
  nudge(addresses: readonly string[], most: number): void {
    const theirs = this.#signedIn.filter((visit) => visit.by !== null && addresses.includes(visit.by));
    for (const visit of theirs.slice(0, most)) void visit.do({ kind: 'read' });
  }

  /** Signs out a session that crashed workers, once the cluster accepts it again. */
  retireSuspect(visit: DrillSession): void {
    this.#waiting.push({ visit, dueAt: performance.now() + suspicionMs + suspicionMarginMs });
  }

  /** Stops the load, then reads every live and recently ended session once more. */
  async end(): Promise<void> {
    await this.#loop.stop();
    await this.#loop.forEach([...this.#signedIn, ...this.#departed], async (visit) => {
      if (visit.isOver || visit.isSurelyThere) await visit.do({ kind: 'read' });
      else visit.giveUp();
    });
  }

  #openConnection(): (slot: UserSlot) => Promise<void> {
    const { rate, connections, paths } = this.#options;
    // A turn is one request, or two at once.
    const everyMs = (connections * 1000 * (1 + pairShare)) / rate;
    const jar = new CookieJar();
    let dueAt = performance.now() + this.#random.next() * everyMs;
    return async (slot) => {
      const waitMs = dueAt - performance.now();
      if (waitMs > 0) await sleep(waitMs);
      // A delayed connection does not catch up, because that would cause a burst.
      dueAt = Math.max(dueAt + everyMs, performance.now());
      if (paths.length > 0 && this.#random.isBelow(pathShare))
        await fetchPage(this.#context, this.#random.pick(paths) ?? '/', jar);
      else if (this.#random.isBelow(endedReadShare)) await this.#random.pick(this.#departed)?.do({ kind: 'read' });
      else if ((this.#waiting[0]?.dueAt ?? Number.POSITIVE_INFINITY) <= performance.now()) await this.#retireNext();
      else await this.#serve(slot);
    };
  }

  async #retireNext(): Promise<void> {
    const visit = this.#waiting.shift()?.visit;
    if (visit?.isSurelyThere) await this.#retire(visit);
    else visit?.giveUp();
  }

  async #serve(slot: UserSlot): Promise<void> {
    const visit = slot.session;
    if (visit === null || visit.isOver) {
      if (!this.#context.registry.hasRoom(performance.now())) return;
      this.#users += 1;
      const length = this.#random.whole(requestsPerVisit.least, requestsPerVisit.most);
      const fresh = new DrillSession(this.#context, `u${this.#users}`, length);
      await fresh.login();
      slot.session = fresh;
      return;
    }
    if (!visit.isSurelyThere) return visit.giveUp();
    if (this.#isToEnd(visit)) return this.#retire(visit);
    if (this.#random.isBelow(pairShare)) await Promise.all([this.#request(visit), this.#request(visit)]);
    else await this.#request(visit);
  }

  #isToEnd(visit: DrillSession): boolean {
    if (visit.isSpoilt || visit.isOld || visit.undecided > undecidedMax) return true;
    return visit.isLong && this.#context.registry.isRoomy(performance.now());
  }

  async #retire(visit: DrillSession): Promise<void> {
    if (!(await visit.logout())) return;
    this.#departed.push(visit);
    if (this.#departed.length > this.#options.sessions) this.#departed.shift();
  }

  async #request(visit: DrillSession): Promise<void> {
    const operation = this.#drawOperation();
    await visit.do(operation, this.#drawOptions(operation));
  }

  #drawOperation(): Operation {
    const draw = this.#random.next();
    if (draw < 0.35) return { kind: 'read' };
    if (draw < 0.5) {
      this.#values += 1;
      return { kind: 'append', value: `v${this.#values}` };
    }
    return { kind: 'add' };
  }

  #drawOptions(operation: Operation): OperationOptions {
    if (operation.kind === 'read') return {};
    if (this.#random.isBelow(slowShare)) return { ms: this.#random.whole(2, slowMs) };
    if (!this.#random.isBelow(keyedShare)) return {};
    this.#values += 1;
    return { key: `k${this.#values}` };
  }
}

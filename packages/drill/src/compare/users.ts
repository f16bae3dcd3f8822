import { setTimeout as sleep } from 'node:timers/promises';
import { CookieJar, DrillClient } from '../client.ts';
import { ClosedLoop, waitUntil } from '../closed-loop.ts';
import { DrillCounters } from '../counters.ts';
import { Outages } from '../outages.ts';
import { fetchPage } from '../reader.ts';
import { type DrillContext, DrillSession } from '../session.ts';
import { SessionRegistry } from '../session-registry.ts';
import type { RunningSetup } from './setup.ts';

/** What the users of one phase have seen. */
export class PhaseCounters {
  readonly counters = new DrillCounters();
  /** Acknowledged writes that were lost with their whole session. */
  writesGone = 0;
  readonly #beganAt = performance.now();

  /** Requests whose first attempt did not get the app's response. */
  get failed(): number {
    const { failedIdempotent, cameBack, cutByBalancer, refused, unknown, executed } = this.counters;
    return failedIdempotent + cameBack + cutByBalancer + refused + unknown + executed;
  }

  /** Acknowledged writes that are not there any more, those of lost sessions among them. */
  get lostWrites(): number {
    return this.counters.lostWrites + this.writesGone;
  }

  /** Other anomalies, such as doubled writes, another user's data or resurrected sessions. */
  get wrong(): number {
    return this.counters.doubledEffects + this.counters.otherAnomalies;
  }

  get seconds(): number {
    return (performance.now() - this.#beganAt) / 1_000;
  }
}

export interface UserContext extends DrillContext {
  readonly count: PhaseCounters;
  /** Simulated time to load a page's data if the session does not have it. */
  readonly dataMs: number;
  /** Additional pages of the app to request. */
  readonly paths: readonly string[];
}

/** Sends one request at a time. Each method resolves to whether its request was answered. */
export interface SimulatedUser {
  click(): Promise<boolean>;
  /** The final, read-only request. */
  read(): Promise<boolean>;
}

/** Every nth request writes to the session. */
const writeEvery = 5;

/** The next page of the app, or undefined for the built-in page that needs data. */
const pathOf = ({ paths }: UserContext, clicks: number): string | undefined => paths[clicks % (paths.length + 1)];

/** Signs in, views pages and writes; when the session is gone, signs in again. */
export class SessionUser implements SimulatedUser {
  readonly #context: UserContext;
  readonly #name: string;
  #visit: DrillSession | null = null;
  #visits = 0;
  #clicks: number;
  /** Number of writes seen in the session. */
  #writes = 0;

  /** `number` is unique per user and staggers their actions. */
  constructor(context: UserContext, number: number) {
    this.#context = context;
    this.#name = `u${number}`;
    this.#clicks = number;
  }

  async click(): Promise<boolean> {
    if (this.#visit === null) return await this.#signIn();
    this.#clicks += 1;
    if (this.#clicks % writeEvery === 0) return await this.#ask(this.#visit, true);
    const path = pathOf(this.#context, this.#clicks);
    return path === undefined ? await this.read() : await this.#visit.page(path);
  }

  async read(): Promise<boolean> {
    return this.#visit !== null && (await this.#ask(this.#visit, false));
  }

  async #signIn(): Promise<boolean> {
    this.#visits += 1;
    const visit = new DrillSession(this.#context, `${this.#name}v${this.#visits}`, Number.POSITIVE_INFINITY);
    await visit.login();
    if (visit.isOver) return false;
    this.#visit = visit;
    this.#writes = 0;
    return true;
  }

  async #ask(visit: DrillSession, isWrite: boolean): Promise<boolean> {
    const { dataMs, count } = this.#context;
    const ending = await (isWrite ? visit.do({ kind: 'add' }) : visit.do({ kind: 'read' }, { dataMs }));
    if (ending.kind !== 'answered') return false;
    if (ending.shown !== null) this.#writes = ending.shown.counter;
    else {
      count.writesGone += this.#writes;
      this.#visit = null;
    }
    return true;
  }
}

/** A user without a session, so every request queries the data layer. */
export class AnonymousUser implements SimulatedUser {
  readonly #context: UserContext;
  #clicks: number;

  constructor(context: UserContext, number: number) {
    this.#context = context;
    this.#clicks = number;
  }

  async click(): Promise<boolean> {
    this.#clicks += 1;
    const { endpoint, dataMs, counters } = this.#context;
    const path = pathOf(this.#context, this.#clicks);
    // A new jar for each request discards all cookies.
    const ms = await fetchPage(this.#context, path ?? `/${endpoint}/data?data=${dataMs}`, new CookieJar());
    if (ms === null) return false;
    counters.latency.add(ms);
    if (path === undefined) counters.cold += 1;
    return true;
  }

  read(): Promise<boolean> {
    return this.click();
  }
}

export interface UserPoolPlan {
  readonly sessions: number;
  /** Each sends its next request when the last one is answered. */
  readonly connections: number;
  readonly dataMs: number;
  readonly paths: readonly string[];
}

/** Pause after a failed request. */
const afterFailureMs = 50;
/** A sign-in, and two pages. */
const roundsFirst = 3;
/** Limits the warm-up, which might never finish if most requests fail. The measurement then shows the failures. */
const settledMs = 20_000;
/** The timeouts are long so that no session expires during the comparison. */
const timeouts = { idleMs: 1_800_000, absoluteMs: 43_200_000, deadlineMs: 10_000 };

/** The users of a comparison. What they see is counted by phases. */
export class UserPool {
  readonly #client: DrillClient;
  readonly #context: UserContext & { count: PhaseCounters };
  readonly #loop: ClosedLoop<SimulatedUser>;
  #ending: Promise<void> | null = null;

  constructor({ url, endpoint }: RunningSetup, hasSessions: boolean, plan: UserPoolPlan) {
    const { sessions, connections, dataMs, paths } = plan;
    this.#client = new DrillClient(url, connections);
    const context = {
      client: this.#client,
      endpoint,
      dataMs,
      paths,
      count: new PhaseCounters(),
      outages: new Outages(),
      registry: new SessionRegistry(sessions, timeouts),
      get counters(): DrillCounters {
        return this.count.counters;
      },
    };
    this.#context = context;
    const users = Array.from({ length: sessions }, (_, at) =>
      hasSessions ? new SessionUser(context, at) : new AnonymousUser(context, at),
    );
    this.#loop = new ClosedLoop(users, connections);
  }

  /** Counters of the current phase. */
  get count(): PhaseCounters {
    return this.#context.count;
  }

  /** Starts the load, and resolves once every user has signed in and cached a page's data in the session. */
  async start(): Promise<void> {
    this.#loop.start(() => async (user) => {
      if (!(await user.click())) await sleep(afterFailureMs);
    });
    await waitUntil(() => this.#loop.rounds >= roundsFirst, settledMs);
  }

  /** Starts new counters. Requests in flight count in the phase in which they began. */
  nextPhase(): PhaseCounters {
    this.#context.count = new PhaseCounters();
    return this.#context.count;
  }

  /** Stops the load and reads every session once more, within the current phase. Further calls return the same promise. */
  end(): Promise<void> {
    this.#ending ??= this.#readAll();
    return this.#ending;
  }

  async #readAll(): Promise<void> {
    await this.#loop.stop();
    await this.#loop.forEach(this.#loop.users, (user) => user.read());
    this.#client.close();
  }
}

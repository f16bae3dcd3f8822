import { CookieJar } from '../drill/cookie-jar.ts';
import { fetchPage } from '../drill/reader.ts';
import { type DrillContext, DrillSession } from '../drill/session.ts';
import type { PhaseCounters } from './counters.ts';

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
  look(): Promise<boolean>;
}

/** Every nth request writes to the session. */
const writeEvery = 5;

/** The next page of the app, or undefined for the built-in page that needs data. */
const pathOf = ({ paths }: UserContext, clicks: number): string | undefined => paths[clicks % (paths.length + 1)];

/** Signs in, looks at pages and writes; when the session is gone, signs in again. */
export class SessionUser implements SimulatedUser {
  readonly #field: UserContext;
  readonly #name: string;
  #visit: DrillSession | null = null;
  #visits = 0;
  #clicks: number;
  /** Number of writes seen in the session. */
  #writes = 0;

  /** `number` is unique per user and staggers their actions. */
  constructor(field: UserContext, number: number) {
    this.#field = field;
    this.#name = `u${number}`;
    this.#clicks = number;
  }

  async click(): Promise<boolean> {
    if (this.#visit === null) return await this.#signIn();
    this.#clicks += 1;
    if (this.#clicks % writeEvery === 0) return await this.#ask(this.#visit, true);
    const path = pathOf(this.#field, this.#clicks);
    return path === undefined ? await this.look() : await this.#visit.page(path);
  }

  async look(): Promise<boolean> {
    return this.#visit !== null && (await this.#ask(this.#visit, false));
  }

  async #signIn(): Promise<boolean> {
    this.#visits += 1;
    const visit = new DrillSession(this.#field, `${this.#name}v${this.#visits}`, Number.POSITIVE_INFINITY);
    await visit.login();
    if (visit.isOver) return false;
    this.#visit = visit;
    this.#writes = 0;
    return true;
  }

  async #ask(visit: DrillSession, isWrite: boolean): Promise<boolean> {
    const { dataMs, count } = this.#field;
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
  readonly #field: UserContext;
  #clicks: number;

  constructor(field: UserContext, number: number) {
    this.#field = field;
    this.#clicks = number;
  }

  async click(): Promise<boolean> {
    this.#clicks += 1;
    const { endpoint, dataMs, counters } = this.#field;
    const path = pathOf(this.#field, this.#clicks);
    // A new jar for each request discards all cookies.
    const ms = await fetchPage(this.#field, path ?? `/${endpoint}/data?data=${dataMs}`, new CookieJar());
    if (ms === null) return false;
    counters.latency.add(ms);
    if (path === undefined) counters.cold += 1;
    return true;
  }

  look(): Promise<boolean> {
    return this.click();
  }
}

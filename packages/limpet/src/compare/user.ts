import { CookieJar } from '../drill/cookie-jar.ts';
import { fetchPage } from '../drill/reader.ts';
import { type DrillContext, DrillSession } from '../drill/session.ts';
import type { PhaseCounters } from './counters.ts';

/** What all users share: the ground of a drill, with the counts of the phase. */
export interface UserContext extends DrillContext {
  readonly count: PhaseCounters;
  /** Milliseconds to the data that a page needs and the session does not have. */
  readonly dataMs: number;
  /** Pages of the app that are asked for besides. */
  readonly paths: readonly string[];
}

/** Somebody who clicks, one request after the other. Each resolves to whether it was answered. */
export interface SimulatedUser {
  click(): Promise<boolean>;
  /** The last one: it changes nothing. */
  look(): Promise<boolean>;
}

/** Of so many clicks one writes to the session. */
const writeEvery = 5;

/** The page of the app that is next, or none of it but one that needs data. */
const pathOf = ({ paths }: UserContext, clicks: number): string | undefined => paths[clicks % (paths.length + 1)];

/** Signs in, looks at pages and writes; when the session is gone, signs in again. */
export class SessionUser implements SimulatedUser {
  readonly #field: UserContext;
  readonly #name: string;
  #visit: DrillSession | null = null;
  #visits = 0;
  #clicks: number;
  /** Writes that the session has shown. */
  #writes = 0;

  /** `number`: no two have the same, so that not all of them do the same at a time. */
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

/** Nothing is known of this one: every click asks the data layer. */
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
    // A jar of its own: what it is given is thrown away.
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

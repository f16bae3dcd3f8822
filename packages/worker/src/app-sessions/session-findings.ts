import { subscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { type AppSessions, idsInHeaders, isLikelyId, printable, worstOf } from '@limpet/core';
import { contextOf } from '../admission/worker-request.ts';

/** The middlewares whose memory stores Limpet adopts. */
export type SessionPackage = 'express-session' | '@fastify/session';

const linesFor: Readonly<Record<SessionPackage, string>> = {
  'express-session': "const { limpet } = require('limpet/express-session') and session({ ...limpet(), secret })",
  '@fastify/session':
    "const { limpet } = require('limpet/fastify-session') and register(fastifySession, { ...limpet(), secret })",
};

/** How many cookie and header names are remembered. An app may put an id into a name. */
const namesMax = 32;
const nameCharactersMax = 64;
const setCookieLine = /\r\nset-cookie: *([^=;\r]+)=([^;\r]*)/gi;
const mayHaveId = /set-cookie|session|token|sid|authorization/i;
/**
 * A seal of iron with 48 bytes of data, the size of a UUID: hono-sessions and @hapi/yar send their ids so. iron-session, whose cookie has the
 * data itself, appends `~2`.
 */
const sealedId = /^Fe26\.2(?:\*[\w-]*){3}\*[\w-]{64}(?:\*[\w-]*){3}$/;
const limpetKey = ' limpet';

/** How many secrets of one cookie are reported, the newest first. */
const secretsMax = 8;

/** Calls `found` if the store turns out to be in memory. */
type OwnStoreCheck = (store: object, found: (isCertain: boolean) => void) => void;

const shown = (name: string): string => printable(String(name).slice(0, nameCharactersMax));
const ending = (name: string): string =>
  `the app has sessions of its own (${shown(name)}) in its memory, and a kill, restart or deploy signs its users out`;

/** Collects where this worker's app keeps its sessions, so that the output promises no more than is true. */
export class SessionFindings {
  /** By the name of the cookie or header. Null: the middleware is adopted, and has not shown yet whether its ids can be kept. */
  readonly #found = new Map<string, AppSessions | null>();
  readonly #secrets = new Map<string, readonly string[]>();
  /** Null: several middlewares have this cookie, as for tenants, so no secret stands for it. */
  readonly #unadoptedSecrets = new Map<string, (() => readonly string[]) | null>();
  #isAppReady = false;
  #usesStore = false;
  readonly #clusterCookie: string;
  #changed: () => void = () => {};
  #checkStore: OwnStoreCheck = () => {};
  readonly #checked = new WeakSet<object>();

  constructor(clusterCookie: string) {
    this.#clusterCookie = clusterCookie;
  }

  /** Null while the app has shown no sessions. */
  get current(): AppSessions | null {
    const worst = worstOf(this.#found.values());
    const unadopted = [...this.#unadoptedSecrets].flatMap(([cookie, digests]) =>
      digests === null || !this.#isAppReady ? [] : [[cookie, digests()] as const],
    );
    return worst && { ...worst, secrets: [...new Map([...unadopted, ...this.#secrets])] };
  }

  onChange(changed: () => void): void {
    this.#changed = changed;
  }

  onOwnStore(check: OwnStoreCheck): void {
    this.#checkStore = check;
  }

  /** The app calls `session()` or `limpet()`. */
  imported(): void {
    this.#usesStore = true;
    this.#add(limpetKey, { keptIn: 'limpet', warning: null });
  }

  /** The app is a command, of whose sessions Limpet knows nothing. The start has said so. */
  relayed(): void {
    this.#add(limpetKey, { keptIn: 'unknown', warning: null });
  }

  get isImported(): boolean {
    return this.#found.get(limpetKey)?.keptIn === 'limpet';
  }

  /** Whether the app has shown sessions, and keeps none of them in the cluster's store. */
  get isStoreUnused(): boolean {
    return this.#found.size > 0 && !this.#usesStore;
  }

  adopted(name: string, isKnown: boolean): void {
    this.#usesStore = true;
    this.#add(name, isKnown ? { keptIn: 'limpet', warning: null } : null);
  }

  /** An adopted middleware with this cookie has secrets with these digests. The app may change them while it runs. */
  signs(cookie: string, digests: readonly string[]): void {
    const known = this.#secrets.get(cookie);
    if (known === undefined && this.#secrets.size >= namesMax) return;
    this.#secrets.set(
      cookie,
      [...new Set([...digests, ...(known ?? [])])].slice(0, Math.max(secretsMax, digests.length)),
    );
    // A successor is compared with the last report. A full list can wait for the next one: an app may have a secret for each tenant.
    const isNews = known !== undefined && digests.some((digest) => !known.includes(digest));
    if (isNews && known.length < secretsMax) this.#changed();
  }

  /** As `signs`, for a middleware whose requests Limpet does not see. So its secrets are read at each report. */
  signsUnadopted(cookie: string, digests: () => readonly string[]): void {
    if (this.#unadoptedSecrets.has(cookie)) this.#unadoptedSecrets.set(cookie, null);
    else if (this.#unadoptedSecrets.size < namesMax) this.#unadoptedSecrets.set(cookie, digests);
  }

  /** Until then the app may be making further middlewares, so the secret of its first one is not reported. */
  appReady(): void {
    this.#isAppReady = true;
    if (this.#unadoptedSecrets.size > 0) this.#changed();
  }

  inOwnStore(from: SessionPackage, name: string, store: object): void {
    this.#add(name, { keptIn: 'store', warning: null });
    if (this.#checked.has(store)) return;
    this.#checked.add(store);
    const why = 'its store saves and finds sessions without using a file or a connection';
    this.#checkStore(store, (isCertain) => this.inMemory(from, name, why, isCertain));
  }

  inMemory(from: SessionPackage, name: string, why: string, isCertain = true): void {
    if (this.#found.get(name)?.warning) return;
    const remedy = `These lines keep them, without another store or genid: ${linesFor[from]}`;
    const warning = `${isCertain ? ending(name) : unsure(name)}: ${why}. ${remedy}`;
    this.#add(name, { keptIn: isCertain ? 'memory' : 'unknown', warning });
  }

  /** `hasTimeouts`: the owner has set `--idle` or `--absolute`. */
  unadopted(name: string, hasTimeouts: boolean): void {
    const ignored = hasTimeouts ? ' --idle and --absolute do not apply to them.' : '';
    const remedy =
      "If the app's accounts are in a database, start Limpet with --adopt-sessions on to keep them. A reload or limpet scale does not change this";
    this.#add(name, { keptIn: 'memory', warning: `${ending(name)}, as under node.${ignored} ${remedy}` });
  }

  sealed(name: string): void {
    const why =
      "its cookie holds only an id, which --store sealed cannot use. Leave that option out, or use Limpet's session()";
    this.#add(name, { keptIn: 'memory', warning: `${ending(name)}: ${why}` });
  }

  replaced(): void {
    const warning =
      'the app has sessions of its own: another store has taken the place of the one from limpet(). If it is in memory, a kill, restart or deploy signs users out. Remove that store, or remove limpet() if you want it';
    this.#add(limpetKey, { keptIn: 'unknown', warning });
  }

  /** Inspects the responses to requests from balancers. Call once. */
  watchResponses(): void {
    subscribe('http.server.response.finish', (finished) => {
      const { request, response } = finished as { request: IncomingMessage; response: ServerResponse };
      if (contextOf(request) !== null) this.inspect(request, response);
    });
  }

  /** Looks for session ids in a response that no known middleware has set. */
  inspect(req: IncomingMessage, res: ServerResponse): void {
    const head: unknown = Reflect.get(res, '_header');
    if (typeof head !== 'string' || this.#found.size >= namesMax) return;
    // Most responses end here. `matchAll` copies its pattern at each call.
    if (!mayHaveId.test(head)) return;
    for (const [, name = '', value = ''] of head.matchAll(setCookieLine)) {
      if (this.#isNew(name) && (isLikelyId(name, value) || sealedId.test(value))) this.#foundId(name, req);
    }
    if (this.#found.size > 0 || !/session|token|sid|authorization/i.test(head)) return;
    const lines = head.split('\r\n').map((line) => /^([^:]+): *(.*)$/.exec(line) ?? []);
    const fields = new Map(lines.map(([, name = '', value = '']) => [name.toLowerCase(), value]));
    const lookup = { header: (name: string) => fields.get(name), headerNames: [...fields.keys()] };
    for (const { name } of idsInHeaders(lookup)) this.#foundId(name, req);
  }

  #isNew(name: string): boolean {
    const isLimpets = this.#found.has(limpetKey) && name.startsWith(this.#clusterCookie);
    // Beside known sessions, most other ids are of a device, an experiment or a "remember me".
    return !isLimpets && !this.#found.has(name) && (this.#found.size === 0 || /sess|sid/i.test(name));
  }

  #foundId(name: string, req: IncomingMessage): void {
    // A copy of express-session that was not loaded as a package of its own still shows its store.
    const store: unknown = Reflect.get(req, 'sessionStore');
    if (typeof store === 'object' && store !== null && !this.#hasMiddleware) {
      if (isInMemory(store))
        this.inMemory(
          'express-session',
          name,
          'express-session is bundled into the app, or was imported before Limpet could reach it',
        );
      else if (!this.#found.has(limpetKey)) this.inOwnStore('express-session', name, store);
      return;
    }
    const warning = `${unsure(name)}. Sessions in a database are not affected; for the others see docs/sessions.md`;
    this.#add(name, { keptIn: 'unknown', warning });
  }

  get #hasMiddleware(): boolean {
    return [...this.#found].some(([name, found]) => name !== limpetKey && found?.keptIn !== 'unknown');
  }

  #add(name: string, found: AppSessions | null): void {
    const known = this.#found.get(name);
    if (known === undefined ? this.#found.size >= namesMax : worstOf([known, found]) === known) return;
    this.#found.set(name, found);
    this.#changed();
  }
}

const unsure = (name: string): string =>
  `the app has sessions of its own (${shown(name)}), which Limpet does not keep. If they are in its memory, a kill, restart or deploy signs users out`;

/** By the fields of express-session's MemoryStore and of `memorystore`, because a bundler may rename the classes. */
const isInMemory = (store: object): boolean =>
  (typeof Reflect.get(store, 'sessions') === 'object' && typeof Reflect.get(store, 'all') === 'function') ||
  typeof Reflect.get(store, 'startInterval') === 'function';

import { createHash } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createRequire } from 'node:module';
import type { Welcome } from '@limpet/config';
import type { Rank } from '@limpet/core';
import { limpetMark } from '@limpet/session';
import { contextOf } from '../admission/worker-request.ts';
import type { ViewFeed } from '../control/control-client.ts';
import type { WorkerIdentity } from '../control/identity.ts';
import { type LoadedModule, onModuleLoaded } from '../process/loaded-modules.ts';
import type { WorkerStore } from '../store/store.ts';
import { AdoptedStore, type AdoptedStoreOptions } from './adopted-store.ts';
import { type MemoryStoreKind, MemoryStores } from './memory-stores.ts';
import { PrimaryCalls } from './primary-calls.ts';
import type { SessionFindings, SessionPackage } from './session-findings.ts';

export interface AdoptSessionsOptions {
  readonly run: WorkerIdentity;
  readonly welcome: Welcome;
  readonly views: ViewFeed;
  readonly rank: Rank;
  readonly store: WorkerStore;
  readonly findings: SessionFindings;
}

/** Call before the app runs. Resolves with the endpoint for calls of other workers, or null if no session is adopted. */
export async function adoptSessions(options: AdoptSessionsOptions): Promise<PrimaryCalls | null> {
  const { run, welcome, views, rank, store, findings } = options;
  const { engine, sessions } = store;
  const isOn = welcome.adoptSessions !== null && engine.sealer === undefined;
  const calls = isOn ? new PrimaryCalls({ run, views, rank, engine, sessions, deadlineMs: welcome.deadlineMs }) : null;
  // Also in a worker whose app has not loaded its middleware yet: it is the primary of sessions all the same.
  await calls?.listen();
  new MiddlewareHooks(options, calls).install();
  findings.watchResponses();
  return calls;
}

type AnyFunction = (...args: never[]) => unknown;
type SessionModule = AnyFunction & { readonly MemoryStore: new () => object };

/** The options that both middlewares have, under the names of express-session. */
interface MiddlewareOptions {
  readonly store?: object | undefined;
  readonly name: string;
  readonly genid?: unknown;
  readonly cookie?: { readonly path?: string; readonly domain?: string } | undefined;
  readonly secret?: unknown;
}

/** The options that replace the app's. */
interface Adoption {
  readonly adopted: AdoptedStore;
  readonly store: object;
  readonly genid: (request: IncomingMessage, given: unknown) => string;
}

/** How many names of memory stores are counted. An app may make a middleware for each request. */
const namesMax = 1_000;
const ownIdProblem =
  'its own genid makes ids that are short, or the same twice, so that two workers could give one id to two users';

/** Gives express-session and @fastify/session Limpet's sessions wherever the app has left them in its own memory. */
class MiddlewareHooks {
  readonly #options: AdoptSessionsOptions;
  readonly #calls: PrimaryCalls | null;
  readonly #wrappers = new WeakSet<object>();
  readonly #users = new WeakMap<object, { readonly from: SessionPackage; readonly name: string }>();
  readonly #stores = new MemoryStores((store) => {
    const user = this.#users.get(store);
    if (user !== undefined) this.#options.findings.inMemory(user.from, user.name, ownIdProblem);
  });
  readonly #counts = new Map<string, number>();

  constructor(options: AdoptSessionsOptions, calls: PrimaryCalls | null) {
    this.#calls = calls;
    this.#options = options;
  }

  install(): void {
    onModuleLoaded((module, file) => this.#loaded(module, file));
    // The app's own `--require` comes before the preload. `import` would get the exports that Node has noted then, so these load again.
    const { cache } = createRequire(import.meta.url);
    const early = Object.entries(cache).flatMap(([file, loaded]) =>
      kindOf(loaded?.exports, file) ? [loaded?.exports] : [],
    );
    for (const [file, loaded] of Object.entries(cache))
      if (early.includes(loaded?.exports)) Reflect.deleteProperty(cache, file);
  }

  #loaded(module: LoadedModule, file: string): void {
    const kind = kindOf(module.exports, file);
    const exports = module.exports as SessionModule;
    if (kind === null || this.#wrappers.has(exports)) return;
    let wrapper: object;
    if (kind === 'memorystore') wrapper = this.#wrapLruFactory(exports);
    else wrapper = kind === 'express-session' ? this.#wrapExpress(exports) : this.#wrapFastify(exports);
    this.#wrappers.add(wrapper);
    module.exports = wrapper;
  }

  #wrapLruFactory(factory: AnyFunction): object {
    return new Proxy(factory, {
      apply: (target, self, args) => {
        const made = Reflect.apply(target, self, args) as { readonly prototype: object };
        this.#stores.intercept(made.prototype, 'memorystore');
        return made;
      },
    });
  }

  #wrapExpress(original: SessionModule): object {
    this.#stores.intercept(original.MemoryStore.prototype, 'express-session');
    type Middleware = (req: IncomingMessage, res: ServerResponse, next: () => void) => void;
    return new Proxy(original, {
      apply: (target, self, [given]) => {
        const options = given || {};
        const { store, genid, cookie, secret } = options;
        const name = options.name || options.key || 'connect.sid';
        const adoption = this.#adopt('express-session', original, { store, genid, cookie, secret, name });
        if (adoption === null) return Reflect.apply(target, self, [given]);
        const replaced = { store: adoption.store, genid: (req: IncomingMessage) => adoption.genid(req, req) };
        const middleware = withoutMemoryWarning(original, () =>
          Reflect.apply(target, self, [inherit(options, replaced)]),
        ) as Middleware;
        const session: Middleware = (req, res, next) =>
          adoption.adopted.sessions.runMiddleware({ request: req, response: this.#responseOf(req, res) }, () =>
            middleware(req, res, next),
          );
        return session;
      },
    });
  }

  #wrapFastify(original: SessionModule): object {
    this.#stores.intercept(original.MemoryStore.prototype, '@fastify/session');
    type Request = { readonly raw: IncomingMessage };
    const wrapper = new Proxy(original, {
      apply: (target, self, [fastify, options, next]) => {
        const { store, idGenerator: genid, cookie, secret, cookieName } = options ?? {};
        const name = cookieName || 'sessionId';
        const adoption = this.#adopt('@fastify/session', original, { store, genid, cookie, secret, name });
        if (adoption === null) return Reflect.apply(target, self, [fastify, options, next]);
        fastify.addHook('onRequest', (request: Request, reply: { readonly raw: ServerResponse }, done: () => void) => {
          const response = this.#responseOf(request.raw, reply.raw);
          adoption.adopted.sessions.runMiddleware({ request: request.raw, response, sessionOwner: request }, done);
        });
        const idGenerator = (request?: Request) => adoption.genid(request?.raw as IncomingMessage, request);
        return Reflect.apply(target, self, [fastify, inherit(options, { store: adoption.store, idGenerator }), next]);
      },
    });
    return Object.assign(wrapper, { default: wrapper, fastifySession: wrapper });
  }

  /** Null where no gate holds a response for the request: an upgrade, a message of a socket, a client that has left. */
  #responseOf(req: IncomingMessage, res: ServerResponse): ServerResponse | null {
    const isOpen = Boolean(res.socket) && res.writableEnded === false && Reflect.get(req, 'upgrade') !== true;
    return isOpen && contextOf(req)?.isOver !== true ? res : null;
  }

  /** Returns null if the middleware gets the app's options. */
  #adopt(from: SessionPackage, module: SessionModule, options: MiddlewareOptions): Adoption | null {
    const { findings, welcome } = this.#options;
    const calls = this.#calls;
    const { name, genid } = options;
    // The middleware refuses these itself.
    if ((genid && typeof genid !== 'function') || (options.store && typeof options.store !== 'object')) return null;
    const store = options.store || new module.MemoryStore();
    const limpetStore: unknown = genid ? Reflect.get(genid as object, limpetMark) : undefined;
    const verdict = this.#stores.classify(store);
    if (verdict.kind === 'own') {
      if (limpetStore === undefined) findings.inOwnStore(name);
      else if (limpetStore !== store) findings.replaced();
      return null;
    }
    if (verdict.kind === 'refused') findings.inMemory(from, name, verdict.why, verdict.isCertain);
    else if (welcome.store === 'sealed') findings.sealed(name);
    else if (calls === null) findings.inMemory(from, name, '--adopt-sessions is off');
    if (verdict.kind === 'refused' || calls === null) return null;
    const { kind: _, ...rules } = verdict;
    const adopted =
      this.#stores.adoptedBy(store) ??
      new AdoptedStore({
        ...rules,
        welcome,
        calls,
        store: this.#options.store,
        ...this.#namesOf(options),
        cookieName: name,
      });
    this.#stores.adopt(store, adopted);
    this.#users.set(store, { from, name });
    // The generator of `limpet()` belongs to the store that this one has replaced.
    const own = typeof genid === 'function' && limpetStore === undefined ? genid : null;
    findings.adopted(name, own === null);
    if (own === null) return { adopted, store, genid: (request) => adopted.sessions.begin(request) };
    return {
      adopted,
      store,
      genid(request, given) {
        const sid = adopted.generateOwnId(request, () => own(given));
        if (adopted.sessions.owns(sid)) findings.adopted(name, true);
        else findings.inMemory(from, name, ownIdProblem);
        return sid;
      },
    };
  }

  /**
   * Names for the store that are the same in every worker and release of the app, in whatever order the app makes its middlewares. Only
   * stores with the same cookie and the same secret are told apart by their order.
   */
  #namesOf({ name, cookie, secret }: MiddlewareOptions): Pick<AdoptedStoreOptions, 'place' | 'names'> {
    const cookieKey = `${name} ${cookie?.domain ?? ''}${cookie?.path ?? '/'}`;
    const digests = digestsOf(secret);
    const key = `${cookieKey} ${digests[0]}`;
    const count = (this.#counts.get(key) ?? 0) + 1;
    if (this.#counts.size < namesMax || count > 1) this.#counts.set(key, count);
    const place = `${cookieKey} ${count}`;
    this.#options.findings.signs(cookieKey, digests);
    return { place, names: digests.map((digest) => `${place} ${digest}`) };
  }
}

/** Too short to help in finding a secret. A signer, or a secret that comes from cookie-parser, has the empty digest. */
const digestsOf = (secret: unknown): readonly string[] =>
  [secret]
    .flat()
    .map((one) =>
      typeof one === 'string' || Buffer.isBuffer(one) ? createHash('sha256').update(one).digest('hex').slice(0, 8) : '',
    );

/** Leaves the app's object as it is, also if it is frozen or has getters. */
const inherit = (options: object | undefined, own: object): object =>
  Object.create(options ?? null, Object.getOwnPropertyDescriptors(own));

/** Recognises a middleware by what it exports, because its folder and its file may have any name. */
function kindOf(exports: unknown, file: string): MemoryStoreKind | null {
  if (typeof exports !== 'function') return null;
  if (/memorystore[^\\/]*[\\/]lib[\\/]memorystore\.js$/.test(file)) return 'memorystore';
  const has = (name: string): boolean => Object.hasOwn(exports, name);
  if (!has('MemoryStore') || !has('Store')) return null;
  if (has('fastifySession')) return '@fastify/session';
  return has('Cookie') && has('Session') ? 'express-session' : null;
}

/** In production express-session warns that an instance of MemoryStore leaks and serves one process, which is untrue of an adopted one. */
function withoutMemoryWarning<Result>({ MemoryStore }: SessionModule, work: () => Result): Result {
  Object.defineProperty(MemoryStore, Symbol.hasInstance, { value: () => false, configurable: true });
  try {
    return work();
  } finally {
    Reflect.deleteProperty(MemoryStore, Symbol.hasInstance);
  }
}

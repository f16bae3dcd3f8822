import type { PoolPlan } from '@limpet/config';
import type {
  AffinityRequest,
  AffinityResponse,
  CandidateAddress,
  HeaderLookup,
  Stickiness,
  UpstreamCandidate,
  UpstreamChoice,
  UpstreamPlan,
} from '@limpet/core';
import { PinTable, sipKey } from '@limpet/core';
import { AffinityResolver } from './affinity-resolver.ts';
import { tagOf } from './pin-cookie.ts';
import { createPoolPins, type PoolPins, pinByLink } from './pool-pins.ts';

export const seconds = 1000;
export const minutes = 60 * seconds;
export const hours = 60 * minutes;

export const keys = {
  rankKey: sipKey(new Uint8Array(16).fill(1)),
  macKeys: [sipKey(new Uint8Array(16).fill(2)), sipKey(new Uint8Array(16).fill(3))],
};

/** The response of an upstream to a request with these cookies. */
export type App = (upstream: string, cookie: string, request: AffinityRequest) => Partial<AffinityResponse>;

/** The headers of a request or a response. */
export const headersOf = (fields: { readonly [name: string]: string }): HeaderLookup => ({
  header: (name) => fields[name],
  headerNames: Object.keys(fields),
});

/** How a request differs from a browser's usual GET to the first balancer. */
export interface VisitOptions {
  readonly by?: number;
  /** Upstreams that fail but are not marked as down yet. */
  readonly dead?: readonly string[];
  readonly method?: string;
  /** A `cookie` here replaces the browser's. */
  readonly headers?: { readonly [name: string]: string };
}

const nothing: App = () => ({});

/** Stores cookies until they expire, and sends them. */
export class Browser {
  readonly #jar = new Map<string, { readonly value: string; readonly endsAt: number }>();
  readonly address: string;
  readonly fields: { readonly [name: string]: string };
  isSecure = false;

  constructor(
    address = '192.0.2.1',
    fields: { readonly [name: string]: string } = { 'user-agent': 'Mozilla', 'accept-language': 'en' },
  ) {
    this.address = address;
    this.fields = fields;
  }

  cookies = (nowMs: number): string =>
    Array.from(this.#jar)
      .filter(([, { endsAt }]) => endsAt > nowMs)
      .map(([name, { value }]) => `${name}=${value}`)
      .join('; ');

  storeCookie(setCookie: string, nowMs: number): void {
    const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(setCookie) ?? [];
    const life = /; Max-Age=(-?\d+)/i.exec(setCookie)?.[1];
    this.#jar.set(name, { value, endsAt: life === undefined ? Number.POSITIVE_INFINITY : nowMs + Number(life) * 1000 });
  }

  forget(): void {
    this.#jar.clear();
  }
}

/** A request whose response has not arrived yet. */
export interface PendingRequest {
  /** The chosen upstream; null if none could take the request. */
  readonly to: string | null;
  /** The chosen address. */
  readonly at: CandidateAddress | null;
  readonly choice: UpstreamChoice;
  /** See `AffinityResolver.user`. */
  readonly user: number | null;
  /** Delivers the response with these pieces of body, and returns the Set-Cookie lines that Limpet added. */
  readonly respond: (...body: readonly string[]) => readonly string[];
}

/** An idle address. */
export const addressOf = (address: string): CandidateAddress => ({ tag: tagOf(address), inFlight: 0 });

/** A pool behind several balancers that exchange pins through a supervisor. The test advances the clock. */
export class Site {
  nowMs = Date.UTC(2026, 0, 1);
  plan: PoolPlan;
  #former: readonly UpstreamPlan[] = [];
  readonly #app: App;
  readonly #upstreams = new Map<string, UpstreamCandidate>();
  readonly #supervisor = new PinTable();
  readonly #balancers: PoolPins[] = [];
  /** The number of balancers in their settings. */
  readonly #count: number;
  /** The keys for balancers that start from now on. */
  macKeys = keys.macKeys;
  /** Pins reach the other balancers only by `spread`. */
  holdsPins = false;
  #seed = 1;

  constructor(
    stickiness: readonly Stickiness[],
    options: Partial<PoolPlan> & { readonly app?: App; readonly balancers?: number } = {},
  ) {
    const { app = nothing, balancers = 1, ...plan } = options;
    this.#app = app;
    this.#count = balancers;
    this.plan = {
      name: 'default',
      hosts: [],
      paths: [],
      upstreams: ['n1', 'n2', 'n3'].map((name) => ({ name, url: `http://${name}`, weight: 1, requestsMax: null })),
      failback: false,
      check: null,
      slowStartMs: 0,
      caFile: null,
      isVerified: true,
      ...plan,
      stickiness,
    };
    this.#open();
    this.addBalancer();
  }

  #open(): void {
    const { upstreams } = this.plan;
    for (const name of this.#upstreams.keys()) if (!upstreams.some((one) => one.name === name)) this.remove(name);
    for (const { name, weight, isBackup = false } of upstreams) {
      const known = this.#upstreams.get(name) ?? { ...fresh, name, addresses: [addressOf(name)] };
      this.#upstreams.set(name, { ...known, weight, isBackup });
    }
  }

  addBalancer(): void {
    const table = new PinTable();
    table.learn(this.#supervisor.all(this.nowMs), this.nowMs);
    this.#balancers.push(this.#pinsIn(table));
  }

  #pinsIn = (table: PinTable): PoolPins =>
    createPoolPins(this.plan, { ...keys, macKeys: this.macKeys, balancers: this.#count }, table, this.#former);

  /** The balancers run on with another configuration. */
  reload(changed: Partial<PoolPlan>): void {
    const { upstreams } = this.plan;
    this.plan = { ...this.plan, ...changed };
    this.#former = upstreams.filter(({ name }) => !this.plan.upstreams.some((one) => one.name === name));
    this.#open();
    this.#balancers.splice(0, this.#balancers.length, ...this.#balancers.map(({ table }) => this.#pinsIn(table)));
  }

  /** Kills the first balancer, which loses the pins that it has not reported. */
  killBalancer(): void {
    this.#balancers.shift();
  }

  set(upstream: string, change: Partial<UpstreamCandidate>): void {
    const known = this.#upstreams.get(upstream);
    if (known !== undefined) this.#upstreams.set(upstream, { ...known, ...change });
  }

  upstream(name: string): UpstreamCandidate {
    const known = this.#upstreams.get(name);
    if (known === undefined) throw new Error(`there is no upstream ${name}`);
    return known;
  }

  remove = (upstream: string): boolean => this.#upstreams.delete(upstream);

  /** Sends a request to one of the balancers. */
  send(browser: Browser, target = '/', { by = 0, dead = [], ...options }: VisitOptions = {}): PendingRequest {
    const pins = this.#balancers[by];
    if (pins === undefined) throw new Error(`there is no balancer ${by}`);
    const affinityRequest = this.#visitOf(browser, target, options);
    const cookie = affinityRequest.header('cookie') ?? '';
    const resolver = new AffinityResolver(pins, affinityRequest, this.nowMs);
    const tried = new Set<CandidateAddress>();
    const choose = () => resolver.choose([...this.#upstreams.values()], tried, this.#moment());
    let choice = choose();
    while (choice.kind === 'upstream' && dead.includes(choice.name)) {
      tried.add(choice.address);
      choice = choose();
    }
    const to = choice.kind === 'upstream' ? choice.name : null;
    const respond = (...body: readonly string[]) => {
      if (to === null) return [];
      const own = { setCookies: [], ...headersOf({}), ...this.#app(to, cookie, affinityRequest) };
      const added = resolver.onResponse(own, this.#moment());
      for (const line of [...own.setCookies, ...added]) browser.storeCookie(line, this.nowMs);
      for (const piece of body) resolver.readBody(piece, this.nowMs);
      if (!this.holdsPins) this.spread();
      return added;
    };
    const at = choice.kind === 'upstream' ? choice.address : null;
    return { to, at, choice, user: resolver.user, respond };
  }

  /** Sends a request, delivers its response, and returns the upstream that served it. */
  visit(browser: Browser, target = '/', options: VisitOptions = {}): string | null {
    const sent = this.send(browser, target, options);
    sent.respond();
    return sent.to;
  }

  /** Follows a pin link to `place`, or home if that is null. Returns whether the target is available. */
  openPinLink(browser: Browser, place: string | null): boolean {
    const [pins] = this.#balancers;
    const affinityRequest = this.#visitOf(browser, '/');
    if (pins === undefined) return false;
    const lines =
      place === null
        ? [pins.link.end(affinityRequest) ?? []].flat()
        : pinByLink(pins, place, [...this.#upstreams.values()], affinityRequest, this.#moment());
    for (const line of lines ?? []) browser.storeCookie(line, this.nowMs);
    return lines !== null;
  }

  #visitOf({ address, isSecure, ...browser }: Browser, target: string, options: VisitOptions = {}): AffinityRequest {
    const cookie = browser.cookies(this.nowMs);
    const fields = {
      host: 'shop.example',
      ...browser.fields,
      ...(cookie === '' ? {} : { cookie }),
      ...options.headers,
    };
    return { method: options.method ?? 'GET', target, address, isSecure, ...headersOf(fields) };
  }

  /** Exchanges the balancers' new pins. */
  spread(): void {
    for (const from of this.#balancers) {
      const news = this.#supervisor.learn(from.table.news(), this.nowMs);
      for (const to of this.#balancers) if (to !== from) to.table.learn(news, this.nowMs);
    }
  }

  #moment = () => ({ nowMs: this.nowMs, draws: [this.#draw(), this.#draw(), this.#draw()] as const });

  /** Lehmer's generator: the same numbers in every run. */
  #draw(): number {
    this.#seed = (this.#seed * 48_271) % 0x7fffffff;
    return this.#seed / 0x7fffffff;
  }
}

const fresh = { mode: 'serve', health: 'up', warmth: 1, inFlight: 0, isFull: false } as const;

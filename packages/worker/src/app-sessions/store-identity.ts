import { createHash } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import type { Encoded } from '@limpet/core';
import { cookieName, encode, isSameValue, type StoreRules, storeAttributes, textOf, warnOnce } from '@limpet/session';

/*
 * A memory store is an object, and no object outlives its process. So each session is labelled with what the next process can tell its store by:
 *
 * - A middleware that the app makes at its start: its cookie and its secrets. If the app changes the secret later, the newest and the first.
 * - The app's only store without such a middleware: nothing. Its middlewares may differ from request to request.
 * - Any other store: what its requests have in common. Whatever the app chooses that store by is among that.
 */

type Attributes = ReadonlyMap<string, Encoded>;
type Labels = ReturnType<StoreRules['labels']>;

/** The options of a session middleware that identify its store. */
export interface IdentifyingOptions {
  readonly name: string;
  readonly cookie?: { readonly path?: string; readonly domain?: string } | undefined;
  readonly secret?: unknown;
}

export interface StoreIdentity extends Pick<StoreRules, 'owns'> {
  /** Limpet derives its ids for the app's own keys from this. It depends on no secret, because each can be replaced. */
  readonly place: string;
  /** The values of the label that all its sessions have, by which workers search for them. */
  readonly names: readonly string[];
  /** Whether every session with one of `names` is this store's. */
  readonly isExclusive: boolean;
  labels(attributes: Attributes, request: IncomingMessage | null): Labels;
  /** The store gets a middleware, whose sessions an earlier process may have labelled with `names`. */
  addMiddleware(options: IdentifyingOptions, names: readonly string[]): void;
  /** A request passes through that middleware. */
  meet?(options: IdentifyingOptions, request: IncomingMessage): void;
}

const { name: nameLabel, formerName: formerLabel, scope: scopeLabel } = storeAttributes;

export const cookieKeyOf = ({ name, cookie }: IdentifyingOptions): string =>
  `${name} ${cookie?.domain ?? ''}${cookie?.path ?? '/'}`;

/** Too short to help in finding a secret. A signer, or a secret that comes from cookie-parser, has the empty digest. */
export const digestsOf = (secret: unknown): readonly string[] =>
  [secret]
    .flat()
    .map((one) =>
      typeof one === 'string' || Buffer.isBuffer(one) ? createHash('sha256').update(one).digest('hex').slice(0, 8) : '',
    );

/** The number is part of the stored format. */
const placeOf = (options: IdentifyingOptions): string => `${cookieKeyOf(options)} 1`;

const namesOf = (options: IdentifyingOptions): readonly string[] =>
  digestsOf(options.secret).map((digest) => `${placeOf(options)} ${digest}`);

/** Whether a worker's search for these names finds the session. */
export const hasName = (attributes: Attributes, names: readonly string[] | null): boolean =>
  names === null || [nameLabel, formerLabel].some((label) => names.includes(textOf(attributes, label) ?? ''));

const hasLabel = (attributes: Attributes, label: string, value: Encoded | null): boolean => {
  const stored = attributes.get(label);
  return stored === undefined || value === null ? stored === undefined && value === null : isSameValue(stored, value);
};

/** How many names a store collects, and how many stores are compared. An app may make a middleware for each request. */
const [namesMax, storesMax] = [1_000, 10_000];
const noLabels: Labels = [];

const scopedName = ({ name }: IdentifyingOptions): string => `${name} made in a request`;

const scopeOf = (attributes: Attributes): readonly string[] | undefined => textOf(attributes, scopeLabel)?.split('\n');

const addNames = (known: string[], names: readonly string[]): void => {
  for (const name of names) if (known.length < namesMax && !known.includes(name)) known.push(name);
};

const labelsOf = (name: string, former: string | undefined): Labels => [
  [nameLabel, encode(nameLabel, name)],
  [formerLabel, former === undefined ? null : encode(formerLabel, former)],
  [scopeLabel, null],
];

class NamedIdentity implements StoreIdentity {
  readonly place: string;
  readonly names: string[];
  readonly isExclusive = true;
  readonly #name: Encoded;
  #labels: Labels;
  /** The name in `#labels`. */
  #newest: string;
  #options: IdentifyingOptions | null = null;
  #hasClusterCookie = false;

  constructor(place: string, names: readonly string[]) {
    const [name = '', former] = names;
    this.place = place;
    this.names = [...names];
    this.#name = encode(nameLabel, name);
    this.#newest = name;
    this.#labels = labelsOf(name, former);
  }

  addMiddleware(options: IdentifyingOptions, names: readonly string[]): void {
    this.#options ??= options;
    this.#hasClusterCookie ||= options.name === cookieName();
    addNames(this.names, names);
    const [[first = ''], [name, former]] = [this.names, names];
    const isSameCookie = (one: string | undefined): boolean => one?.startsWith(`${this.place} `) === true;
    if (name === undefined || name === this.#newest || !isSameCookie(name) || !isSameCookie(first)) return;
    if (!this.names.includes(name)) return;
    // The next process starts either with the secret that the app has now, or with the one that this process started with.
    this.#newest = name;
    this.#labels = labelsOf(name, name === first ? former : first);
  }

  owns(attributes: Attributes, request: IncomingMessage | null): boolean {
    if (hasLabel(attributes, nameLabel, this.#name)) return true;
    // A session without a name is from `limpet()` or `session()`, under the cluster's cookie.
    if (!attributes.has(nameLabel)) return this.#hasClusterCookie;
    const scope = scopeOf(attributes);
    if (scope === undefined) return hasName(attributes, this.names);
    // An earlier version of the app has made this store during a request.
    const facts = request === null || this.#options === null ? [] : factsOf(this.#options, request);
    return scope.every((fact) => facts.includes(fact));
  }

  labels(attributes: Attributes): Labels {
    for (const [label, value] of this.#labels) if (!hasLabel(attributes, label, value)) return this.#labels;
    return noLabels;
  }
}

/** Headers that say how a request has travelled, or that browsers and scripts add to only some of a user's requests. */
const commonHeader =
  /^(?:accept|sec-|if-|content-|cookie$|user-agent$|referer$|origin$|connection$|cache-control$|pragma$|priority$|range$|dnt$|te$|via$|upgrade|transfer-|expect$|forwarded$|idempotency-|trace|cf-|x-(?:real-ip|request|csrf|xsrf|amzn|forwarded-(?!host|prefix)))/;
/** How many different facts a store remembers of its requests. Later ones count only for their own request. */
const factsMax = 10_000;
const factCharactersMax = 200;

/** What an app may choose a store by. The first fact is the site: the cookie's domain, or else the host. */
function factsOf({ name, cookie }: IdentifyingOptions, request: IncomingMessage): readonly string[] {
  const { headers } = request;
  const [path = '', query] = String(Reflect.get(request, 'originalUrl') ?? request.url).split('?', 2);
  const host = String(headers['x-forwarded-host'] ?? headers.host).replace(/:\d+$/, '');
  const facts = [`site ${cookie?.domain ?? host.toLowerCase()}`, `cookie ${name}`];
  for (let at = path.indexOf('/', 1); at > 0; at = path.indexOf('/', at + 1)) facts.push(`path ${path.slice(0, at)}`);
  const parameters = new URLSearchParams(query);
  for (const key of parameters.keys()) facts.push(`query ${key}=${parameters.getAll(key)}`);
  for (const key in headers)
    if (!commonHeader.test(key) && !key.endsWith('host')) facts.push(`header ${key}: ${headers[key]}`);
  return facts.map((fact) => fact.slice(0, factCharactersMax));
}

/**
 * A store that the app has made during a request, as it does for each tenant. A session is labelled with its own site and with the facts that
 * all requests of the store have had in common so far. It opens only in a store that has seen each of them.
 */
class ScopedIdentity implements StoreIdentity {
  readonly place: string;
  readonly names: string[];
  readonly isExclusive = false;
  readonly #name: Encoded;
  readonly #seen = new Set<string>();
  readonly #began: (identity: ScopedIdentity) => void;
  /** Null before its first request. */
  #common: readonly string[] | null = null;
  /** The facts of a request that has passed through the store's middleware. */
  readonly #key = Symbol('limpet.facts');

  /** `began` is called at the store's first request. */
  constructor(place: string, options: IdentifyingOptions, began: (identity: ScopedIdentity) => void) {
    this.place = place;
    this.names = [scopedName(options)];
    this.#name = encode(nameLabel, scopedName(options));
    this.#began = began;
  }

  addMiddleware(_: IdentifyingOptions, names: readonly string[]): void {
    addNames(this.names, names);
  }

  meet(options: IdentifyingOptions, request: IncomingMessage): void {
    const facts = factsOf(options, request);
    const isFirst = this.#common === null;
    Reflect.set(request, this.#key, facts);
    this.#common = (this.#common ?? facts).filter((fact) => facts.includes(fact));
    for (const fact of facts) if (this.#seen.size < factsMax) this.#seen.add(fact);
    if (isFirst) this.#began(this);
  }

  /** Whether the first request of `other` could as well have been one of this store's. */
  isLike(other: ScopedIdentity): boolean {
    const facts = other.#common ?? [];
    return this.#seen.has(facts[0] ?? '') && this.#common?.every((fact) => facts.includes(fact)) === true;
  }

  owns(attributes: Attributes, request: IncomingMessage | null): boolean {
    const scope = scopeOf(attributes);
    // Only its own user may bring a session from a version that has labelled it otherwise.
    if (scope === undefined) return request !== null && hasName(attributes, this.names);
    const facts = this.#factsOf(request);
    // The first request of a store has its whole query in common with itself. So only another value counts against a parameter.
    const isUnopposed = (fact: string): boolean =>
      fact.startsWith('query ') && !this.#common?.some((own) => own.startsWith(fact.slice(0, fact.indexOf('=') + 1)));
    if (scope.every((fact) => this.#seen.has(fact) || facts.includes(fact) || isUnopposed(fact))) return true;
    if (request !== null && scope.includes(facts[1] ?? '')) warnOnce('LIMPET_STORE_UNCERTAIN', uncertain);
    return false;
  }

  labels(attributes: Attributes, request: IncomingMessage | null): Labels {
    const [stored, common] = [scopeOf(attributes), this.#common ?? []];
    const [site = ''] = stored ?? [...this.#factsOf(request), ...this.#seen].slice(0, 1);
    const scope = [site, ...(stored ?? common).filter((fact) => fact !== site && common.includes(fact))];
    if (scope.length === stored?.length) return noLabels;
    return [
      [nameLabel, this.#name],
      [formerLabel, null],
      [scopeLabel, encode(scopeLabel, scope.join('\n'))],
    ];
  }

  #factsOf(request: IncomingMessage | null): readonly string[] {
    return (request && Reflect.get(request, this.#key)) ?? [];
  }
}

const uncertain =
  'a session was not opened, because it may belong to another session store that the app creates during requests. If the app has only one store, create it when the app starts';

/** Gives each memory store of the app its identity, and finds those that cannot be told apart. */
export class StoreIdentities {
  /** The stores that the app has made at its start, and for which it has made no middleware then. */
  readonly #unused = new Set<object>();
  readonly #byName = new Map<string, object>();
  readonly #scoped = new Map<ScopedIdentity, object>();
  readonly #alike: (stores: readonly object[]) => void;

  /** `alike` gets stores whose sessions must not be kept. */
  constructor(alike: (stores: readonly object[]) => void) {
    this.#alike = alike;
  }

  madeAtStart(store: object): void {
    if (this.#unused.size < storesMax) this.#unused.add(store);
  }

  /** For the first middleware of a store. `isLate`: the app makes it during a request. */
  identify(store: object, options: IdentifyingOptions, isLate: boolean): StoreIdentity {
    if (!isLate) return new NamedIdentity(placeOf(options), namesOf(options));
    const place = placeOf({ name: options.name, cookie: { path: options.cookie?.path ?? '/' } });
    if (this.#unused.size === 1 && this.#unused.has(store)) return new NamedIdentity(place, ['*']);
    return new ScopedIdentity(place, options, (identity) => {
      const others = [...this.#scoped].filter(([other]) => other.isLike(identity)).map(([, other]) => other);
      if (others.length > 0 || this.#scoped.size >= storesMax) this.#alike([store, ...others]);
      else this.#scoped.set(identity, store);
    });
  }

  /** For each middleware. */
  addMiddleware(store: object, identity: StoreIdentity, options: IdentifyingOptions, isLate: boolean): void {
    const names = namesOf(options);
    const others = names.flatMap((name) => this.#byName.get(name) ?? []).filter((other) => other !== store);
    identity.addMiddleware(options, others.length === 0 ? names : []);
    if (isLate) return;
    this.#unused.delete(store);
    if (others.length > 0) this.#alike([store, ...others]);
    else if (this.#byName.size < storesMax) for (const name of names) this.#byName.set(name, store);
  }
}

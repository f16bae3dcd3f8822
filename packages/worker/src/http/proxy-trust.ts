import { subscribe } from 'node:diagnostics_channel';
import type { IncomingHttpHeaders } from 'node:http';
import { onModuleLoaded } from '../process/loaded-modules.ts';

/**
 * Express and Fastify honour X-Forwarded-* only if the peer matches the app's `trust proxy`. The real peer is the local balancer, but
 * `req.socket.remoteAddress` shows the client. So these request properties are computed with the balancer's address, if the app trusts it.
 */
const judged = ['ip', 'ips', 'protocol', 'host', 'hostname'] as const;

type Getter = () => unknown;

interface FrameworkRequest {
  /** Node's request, where the framework wraps it. */
  readonly raw?: { readonly headers: IncomingHttpHeaders };
  readonly headers: IncomingHttpHeaders;
}

interface ExpressRequest extends FrameworkRequest {
  readonly app: { get(name: 'trust proxy' | 'trust proxy fn'): unknown };
}

interface KoaRequest extends FrameworkRequest {
  readonly app: { readonly proxy?: unknown; readonly maxIpsCount?: unknown };
}

/** What an app trusts: not the balancer, only its nearest peer, or further hops too. */
type TrustedHops = 'none' | 'one' | 'more';

const balancer = '127.0.0.1';
const forwardedFor = 'x-forwarded-for';

let isJudging = false;

/** True while a framework reads the peer address for its `trust proxy` check. */
export const isJudgingProxy = (): boolean => isJudging;

/** Does nothing unless the listener is an Express app. */
export function adaptExpress(listener: unknown): void {
  if (typeof listener !== 'function' || !('request' in listener) || !('settings' in listener)) return;
  adapt(listener.request, judged, ({ app, headers }: ExpressRequest) => {
    const trust = app.get('trust proxy fn');
    if (typeof trust !== 'function' || trust(balancer, 0) !== true) return 'none';
    if (trust(balancer, 1) !== true) return 'one';
    explainHopCount("Express's trust proxy", app.get('trust proxy'), headers);
    return 'more';
  });
}

type Class = new (...args: unknown[]) => object;

/** Fastify announces each new app on a diagnostics channel. */
export function adaptFastify(): void {
  subscribe('fastify.initialization', (message) => {
    const { fastify } = message as { readonly fastify: object };
    const symbol = Object.getOwnPropertySymbols(fastify).find(({ description }) => description === 'fastify.Request');
    const made: unknown = symbol && Reflect.get(fastify, symbol);
    // The class has its own `ips` only with `trustProxy`.
    if (symbol === undefined || typeof made !== 'function' || !Object.hasOwn(made.prototype, 'ips')) return;
    const ips = getterOf(made.prototype, 'ips') ?? (() => []);
    // The properties of Fastify's own class cannot be redefined.
    const Judged = class extends (made as Class) {};
    // Fastify keeps the setting to itself. But `ips` has one address more for each hop that it trusts.
    const probe = {
      raw: { headers: { [forwardedFor]: `${balancer},${balancer}` }, socket: { remoteAddress: balancer } },
    };
    const hops = ['none', 'one', 'more'] as const;
    adapt(Judged.prototype, judged, () => hops[(ips.call(probe) as readonly unknown[]).length - 1] ?? 'none');
    Reflect.set(fastify, symbol, Judged);
  });
}

/** Koa does not look at the peer. It takes the last `maxIpsCount` addresses of X-Forwarded-For. */
export function adaptKoa(): void {
  onModuleLoaded(({ exports }, file) => {
    if (!file.endsWith('/koa/lib/request.js')) return;
    adapt(exports, ['ips'], ({ app, headers }: KoaRequest) => {
      if (app.proxy) explainHopCount("Koa's maxIpsCount", app.maxIpsCount, headers);
      return app.maxIpsCount === 1 ? 'one' : 'none';
    });
  });
}

const adapted = new WeakSet<object>();

function adapt<T extends FrameworkRequest>(
  prototype: unknown,
  names: readonly string[],
  hopsOf: (request: T) => TrustedHops,
): void {
  if (typeof prototype !== 'object' || prototype === null || adapted.has(prototype)) return;
  adapted.add(prototype);
  for (const name of names) {
    const get = getterOf(prototype, name);
    if (get === undefined) continue;
    const getJudged = function judgedByBalancer(this: T): unknown {
      const hops = isJudging ? 'none' : hopsOf(this);
      return hops === 'none' ? get.call(this) : judge(this, get, hops);
    };
    Object.defineProperty(prototype, name, { configurable: true, enumerable: true, get: getJudged });
  }
}

/**
 * An app that trusts one hop means the proxy in front of Limpet, so it does not see the address that the balancer has appended. Only a
 * proxy of `--trust-proxy` can have written the address before that one: from any other peer the header has a single address.
 */
function judge(request: FrameworkRequest, get: Getter, hops: TrustedHops): unknown {
  const { headers } = request.raw ?? request;
  const chain = headers[forwardedFor];
  const end = hops === 'one' && typeof chain === 'string' ? chain.lastIndexOf(',') : -1;
  if (end > 0) headers[forwardedFor] = chain?.slice(0, end);
  isJudging = true;
  try {
    return get.call(request);
  } finally {
    isJudging = false;
    if (end > 0) headers[forwardedFor] = chain;
  }
}

let onHopCount: ((text: string) => void) | null = null;

/** Calls `listener` once, with a text for the operator, if the app counts hops and Limpet may be the reason why it misses the client. */
export function watchHopCount(listener: (text: string) => void): void {
  onHopCount = listener;
}

/** A count above 1 may include Limpet already. If Limpet left itself out there, a client could choose its address. */
function explainHopCount(setting: string, count: unknown, headers: IncomingHttpHeaders): void {
  if (onHopCount === null || typeof count !== 'number' || count < 2) return;
  if (String(headers[forwardedFor]).split(',').length <= count) return;
  onHopCount(
    `${setting} is ${count}, and Limpet counts as one of these hops. If ${count} proxies stand in front of Limpet, set it to ${count + 1}: until then, the app takes a proxy's address for the client's`,
  );
  onHopCount = null;
}

function getterOf(object: object, name: string): Getter | undefined {
  for (let at: object | null = object; at !== null; at = Object.getPrototypeOf(at)) {
    const own = Object.getOwnPropertyDescriptor(at, name);
    if (own !== undefined) return own.get;
  }
  return undefined;
}

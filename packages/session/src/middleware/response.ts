import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { forOneUser, isCdnHeader } from '@limpet/core';
import type { RequestSession } from '../request/request-session.ts';

/** What is added to a response head at the moment it is written. */
export interface HeadAddition {
  /** A `Set-Cookie` line, next to those of the app. */
  readonly setCookie: string | null;
  readonly headers: readonly (readonly [name: string, value: string])[];
  /** Replaces the app's status, unless null. */
  readonly status: number | null;
}

/** Leaves the head as the app has written it. */
export const noAddition: HeadAddition = { setCookie: null, headers: [], status: null };

type HeadersArgument = OutgoingHttpHeaders | readonly unknown[] | undefined;

const isSetCookie = (name: unknown): boolean => typeof name === 'string' && name.toLowerCase() === 'set-cookie';

/**
 * Calls `decide` once, just before the head is written: `end`, `write`, `flushHeaders` and `pipe` all call `writeHead`. If `decide` throws,
 * the next `writeHead` calls it again, so that an error page can follow.
 */
export function onHead(
  res: ServerResponse,
  decide: (status: number, cacheControl: () => string) => HeadAddition,
): void {
  const original = res.writeHead;
  let isDecided = false;
  const writeHead = function (this: ServerResponse, ...args: [status: number, ...rest: unknown[]]): ServerResponse {
    if (isDecided || this.headersSent) return Reflect.apply(original, this, args);
    const status = args[0];
    const hasReason = typeof args[1] === 'string';
    const asked = (hasReason ? args[2] : (args[1] ?? args[2])) as HeadersArgument;
    const addition = decide(status, () => readCacheControl(this, asked));
    isDecided = true;
    if (addition === noAddition && (hasReason || args.length < 3)) return Reflect.apply(original, this, args);
    const isForOne = addition.setCookie !== null || addition.headers.length > 0;
    const given = isForOne ? keepFromSharedCaches(this, asked) : asked;
    for (const [name, value] of addition.headers) this.setHeader(name, value);
    const headers = addition.setCookie === null ? given : withCookie(this, given, addition.setCookie);
    const passed: unknown[] = [addition.status ?? status];
    if (hasReason && addition.status === null) passed.push(args[1]);
    if (headers !== undefined && headers !== null) passed.push(headers);
    return Reflect.apply(original, this, passed);
  };
  res.writeHead = writeHead as typeof res.writeHead;
}

/** Both forms that `writeHead` takes, as pairs. */
function pairsOf(given: HeadersArgument): readonly (readonly [name: string, value: unknown])[] {
  if (!Array.isArray(given)) return Object.entries(given ?? {});
  const list = flatten(given);
  return list.flatMap((name, at) => (at % 2 === 0 ? [[String(name), list[at + 1]] as const] : []));
}

/** The effective Cache-Control: the argument of `writeHead` overrides a header set earlier. */
function readCacheControl(res: ServerResponse, given: HeadersArgument): string {
  const own = pairsOf(given).filter(([name]) => name.toLowerCase() === 'cache-control');
  // engine.io's stub response for a WebSocket may lack `getHeader`.
  return String((own.length > 0 ? own.map(([, value]) => value) : res.getHeader?.('cache-control')) ?? '');
}

/** Replaces the caching headers, so that no shared cache gives this user's session to another. Returns the argument for `writeHead`. */
function keepFromSharedCaches(res: ServerResponse, given: HeadersArgument): HeadersArgument {
  if (typeof res.removeHeader !== 'function') return given;
  const control = forOneUser(readCacheControl(res, given));
  const isReplaced = (name: string): boolean => name.toLowerCase() === 'cache-control' || isCdnHeader(name);
  for (const name of res.getHeaderNames?.().filter(isReplaced) ?? []) res.removeHeader(name);
  const others = pairsOf(given).filter(([name]) => !isReplaced(name));
  // After a `setHeader`, Node would keep only one of two cookies in a header list.
  if (Array.isArray(given)) return [...others.flat(), 'Cache-Control', control];
  res.setHeader('Cache-Control', control);
  return given && (Object.fromEntries(others) as OutgoingHttpHeaders);
}

/** Adds the cookie to the argument of `writeHead` if that sets cookies, otherwise to the response. Returns the argument. */
function withCookie(res: ServerResponse, given: HeadersArgument, line: string): HeadersArgument {
  if (Array.isArray(given)) return withCookieInList(res, flatten(given), line);
  const entries = Object.entries(given ?? {});
  const own = entries.find(([name]) => isSetCookie(name));
  if (own === undefined) {
    appendCookie(res, line);
    return given;
  }
  const [name, value] = own;
  const lines = Array.isArray(value) ? value : [String(value)];
  return { ...(given as OutgoingHttpHeaders), [name]: [...lines, line] };
}

/** engine.io's stub response for a WebSocket lacks `appendHeader`, and a throw there would end the process. */
function appendCookie(res: ServerResponse, line: string): void {
  if (typeof res.appendHeader === 'function') res.appendHeader('Set-Cookie', line);
  else (res as ServerResponse).setHeader('Set-Cookie', line);
}

/** The argument of `writeHead` replaces earlier headers of the same name, so the cookie has to go where the app's cookies are. */
function withCookieInList(res: ServerResponse, list: readonly unknown[], line: string): readonly unknown[] {
  const hasOwn = list.some((name, index) => index % 2 === 0 && isSetCookie(name));
  if (hasOwn || !res.hasHeader('set-cookie')) return [...list, 'Set-Cookie', line];
  appendCookie(res, line);
  return list;
}

/** Both raw forms as one: `[name, value, …]` and `[[name, value], …]`. */
const flatten = (list: readonly unknown[]): readonly unknown[] => (Array.isArray(list[0]) ? list.flat(1) : list);

/** How long a handler may still change its session after the client has disconnected. */
export const lingerMs = 30_000;

/** Ends a request's use of its session when both the handler and the connection are done with the response. */
export class ResponseEnd {
  readonly #res: ServerResponse;
  readonly #session: RequestSession;
  /** Set while the client has gone and the handler is still running. */
  #finish: (() => void) | null = null;

  /** `observer` is told when the app ends the response, before the last commit. */
  constructor(res: ServerResponse, session: RequestSession, observer?: { beforeCommit(): void }) {
    this.#res = res;
    this.#session = session;
    const { end } = res;
    const self = this;
    function endWithCommit(this: ServerResponse, ...args: unknown[]): unknown {
      if (!this.writableEnded) {
        observer?.beforeCommit();
        session.commitLast();
      }
      const result = Reflect.apply(end, this, args);
      self.#finish?.();
      return result;
    }
    res.end = endWithCommit as typeof res.end;
  }

  /** The connection is done with the request. A handler that still runs keeps its session until it ends the response, `lingerMs` at most. */
  closed(over?: () => void): void {
    if (this.#finish !== null) return;
    if (this.#res.writableEnded) {
      this.#session.end();
      over?.();
      return;
    }
    this.#session.commitRest();
    this.#finish = () => {
      clearTimeout(timer);
      this.#session.end();
      over?.();
    };
    const timer = setTimeout(this.#finish, lingerMs).unref();
  }
}

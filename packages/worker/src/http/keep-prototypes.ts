import { IncomingMessage, type Server, ServerResponse } from 'node:http';

/** From this version of Node on V8 lets objects share hidden classes whose prototype was replaced. */
const sharedFrom = 24;

/**
 * Express gives each request and each response a prototype of its own. Before Node 24, V8 then makes a new hidden class for every property
 * that such an object gets: most of the time of a small request goes there, and only a full collection frees them. So what a server makes has
 * the app's prototypes from the beginning, once the app has replaced them for the first time: to replace them by the same changes nothing.
 *
 * Gives what is to be called with each request when its handler has begun.
 */
export function keepPrototypes(
  server: Server,
  nodeMajor: number = Number.parseInt(process.versions.node, 10),
): (req: IncomingMessage, res: ServerResponse) => void {
  const requests = classAt(server, 'IncomingMessage', IncomingMessage);
  const responses = classAt(server, 'ServerResponse', ServerResponse);
  if (nodeMajor >= sharedFrom || requests === null || responses === null) return () => {};
  let isKept = false;
  return (req, res) => {
    if (isKept || Object.getPrototypeOf(req) === IncomingMessage.prototype) return;
    const [request, response] = [givenTo(req), givenTo(res)];
    // Express's own, the same for all: what another app gives one request may be about its user, and no other is to see it.
    const { app } = request as { app?: { request?: unknown; response?: unknown } };
    if (app?.request !== request || app.response !== response) return;
    isKept = true;
    requests.replace(withPrototype(IncomingMessage, request));
    responses.replace(withPrototype(ServerResponse, response));
  };
}

/** Where a server keeps the class of what it makes: Node's option of that name, behind a symbol. Null when the app has named one. */
function classAt(server: Server, name: string, usual: object): { replace(by: object): void } | null {
  const symbol = Object.getOwnPropertySymbols(server).find(({ description }) => description === name);
  if (symbol === undefined || Reflect.get(server, symbol) !== usual) return null;
  return { replace: (by) => void Reflect.set(server, symbol, by) };
}

/** Only ever counted: see below. */
type Room = Record<'a' | 'b' | 'c' | 'd' | 'e' | 'f' | 'g' | 'h' | 'i' | 'j' | 'k' | 'l' | 'm' | 'n' | 'o' | 'p', 0>;

/** Calls `base` and does not extend it: objects made by `super` and then given this prototype share no hidden classes either. */
function withPrototype(base: object, prototype: object): object {
  const begin = base as (this: object, subject: unknown, options: unknown) => void;
  function Made(this: Room, subject: unknown, options: unknown): void {
    begin.call(this, subject, options);
    if (subject !== undefined) return;
    // Node always names a subject. V8 sets aside as many places in an object as it sees properties given to it here, whether or not that ever
    // happens; one with too few of them becomes a dictionary when an app puts something of its own on it.
    this.a = this.b = this.c = this.d = this.e = this.f = this.g = this.h = 0;
    this.i = this.j = this.k = this.l = this.m = this.n = this.o = this.p = 0;
  }
  Made.prototype = prototype;
  return Made;
}

/** The prototype of the whole app: one of a part mounted in it, which has `app` as well, inherits from that. */
function givenTo(object: object): object {
  let given: object = Object.getPrototypeOf(object);
  for (let next = Object.getPrototypeOf(given); 'app' in next; next = Object.getPrototypeOf(given)) given = next;
  return given;
}

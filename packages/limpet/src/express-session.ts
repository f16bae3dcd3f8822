/**
 * Limpet's sessions under express-session:
 *
 *     app.use(expressSession({ ...limpet(), secret }));
 */
import type { IncomingMessage } from 'node:http';
import { LimpetError } from '@limpet/core';
import { cookieName, type SchemaOptions, SessionStore, type StoredSession } from '@limpet/session';
import type { Session, SessionData, Store } from 'express-session';

/** What express-session is to be given, all of it together. */
export interface LimpetOptions {
  readonly store: Store;
  /** Makes ids that say where a session lives. */
  readonly genid: (req: IncomingMessage) => string;
  /** The cookie that the balancer reads. */
  readonly name: string;
  readonly resave: false;
  readonly saveUninitialized: false;
}

/** The store, and what says where its sessions live. `options`: as for `session()`. Options after it replace what it says, except `genid` and `name`. */
export function limpet(options?: SchemaOptions): LimpetOptions {
  const store = new LimpetStore(options);
  return {
    store: store as unknown as Store,
    genid: (req) => store.idFor(req),
    name: cookieName(),
    resave: false,
    saveUninitialized: false,
  };
}

/** A request as express-session has it; in `load` there is nothing else to it. */
interface ExpressSessionRequest {
  sessionID: string;
  session?: Session & SessionData;
}

type Generate = (req: ExpressSessionRequest) => void;

/** The store with the methods that express-session's own base class would bring, so that its package is not needed here. */
class LimpetStore extends SessionStore {
  #generate: Generate = () => {
    throw new Error('the store has been given to no express-session yet');
  };
  /** The request whose stored session is being put together: it has its id. */
  #restored: object | null = null;

  idFor(req: IncomingMessage): string {
    return this.#restored === req ? req.sessionID : this.begin(req);
  }

  /** Set by express-session: gives a request a new session and cookie of its own classes. */
  get generate(): Generate {
    return this.#generate;
  }
  set generate(generate: Generate) {
    this.#generate = (req) => {
      generate(req);
      if (!this.owns(req.sessionID)) throw new LimpetError('LIMPET_FOREIGN_ID');
    };
  }

  regenerate(req: ExpressSessionRequest, callback: (error?: unknown) => void): void {
    this.#generate(req);
    callback();
  }

  createSession(req: ExpressSessionRequest, { cookie, ...attributes }: StoredSession): Session & SessionData {
    this.#restored = req;
    try {
      this.#generate(req);
    } finally {
      this.#restored = null;
    }
    const session = req.session as Session & SessionData;
    const { originalMaxAge = null, ...place } = cookie;
    // Last: setting the expiry computes it anew.
    Object.assign(session.cookie, place, { originalMaxAge });
    for (const [name, value] of Object.entries(attributes)) {
      // As its own constructor does: no method is hidden by an attribute of its name.
      if (!(name in session)) Reflect.set(session, name, value);
    }
    return session;
  }

  load(sid: string, callback: (error: unknown, session?: SessionData) => void): void {
    this.get(sid, (error, stored) => {
      if (error || !stored) callback(error);
      else
        callback(
          null,
          this.createSession({ sessionID: sid, sessionStore: this, headers: {} } as ExpressSessionRequest, stored),
        );
    });
  }
}

import {
  decideRoute,
  findSessions,
  type Member,
  Memo,
  type RoutingTable,
  type SessionId,
  type SessionNames,
} from '@limpet/core';
import type { RequestHead } from './request-head.ts';

const noSessions: readonly SessionId[] = [];

/**
 * What was computed from the last request of a client's connection. Each result is stored with all of its inputs and used only while they
 * are the same, because a proxy sends requests of many users on one connection.
 */
export class ConnectionCache {
  /** For the rules of session affinity. */
  readonly affinity = new Memo();
  #names: SessionNames | null = null;
  #cookie: string | undefined;
  #header: string | undefined;
  #sessions = noSessions;
  #table: RoutingTable | null = null;
  #routed: SessionId | null = null;
  #primary: Member | null = null;

  /** The session ids in the request whose signature is valid. */
  sessionsOf(
    { cookie, sessionHeader }: Pick<RequestHead, 'cookie' | 'sessionHeader'>,
    names: SessionNames,
  ): readonly SessionId[] {
    if (names !== this.#names || cookie !== this.#cookie || sessionHeader !== this.#header) {
      this.#sessions = findSessions(sessionHeader, cookie, names);
      this.#names = names;
    }
    // Also if they are equal: the same string is compared faster than an equal one.
    this.#cookie = cookie;
    this.#header = sessionHeader;
    return this.#sessions;
  }

  /** The node that serves the session; null: the view has none. */
  primaryOf(session: SessionId, table: RoutingTable): Member | null {
    if (table !== this.#table || session !== this.#routed) {
      const route = decideRoute(table, session, () => 0, [0, 0]);
      this.#primary = route.kind === 'none' ? null : route.member;
      this.#table = table;
      this.#routed = session;
    }
    return this.#primary;
  }
}

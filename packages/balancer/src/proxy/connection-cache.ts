import { internalHeaders, type Member, Memo, type SessionId } from '@limpet/core';
import type { RequestHead } from '../http/request-head.ts';
import { findSessions, type SessionNames } from '../rules/find-session.ts';
import { decideRoute, type RoutingTable } from '../rules/route.ts';

const noSessions: readonly SessionId[] = [];
const noLoad = (): number => 0;

interface InternalLines {
  readonly first: string;
  readonly client: string;
  readonly session: SessionId | null;
  readonly text: string;
}

/**
 * What was computed from the last request of a client's connection. Each result is stored with all of its inputs and used only while they
 * are the same, because a proxy sends requests of many users on one connection.
 *
 * On Node 26, this saves about 10 % of a balancer's CPU time for a small response over HTTP/1.1, if each connection has one session. To
 * measure that, turn it on and off in one process, and compare the main thread's CPU time.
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
  #internal: InternalLines | null = null;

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
      const route = decideRoute(table, session, noLoad, [0, 0]);
      this.#primary = route.kind === 'none' ? null : route.member;
      this.#table = table;
      this.#routed = session;
    }
    return this.#primary;
  }

  /** The lines of `first`, and those that tell a worker the client and its session. */
  internalLinesOf(first: string, client: string, session: SessionId | null): string {
    const last = this.#internal;
    if (last?.first === first && last.client === client && last.session === session) return last.text;
    const parts = [first, internalHeaders.client, ': ', client, '\r\n'];
    if (session !== null) parts.push(internalHeaders.session, ': ', session, '\r\n');
    this.#internal = { first, client, session, text: parts.join('') };
    return this.#internal.text;
  }
}

import { setTimeout as sleep } from 'node:timers/promises';
import { dropOldest, failureTime, type HeavySession, LimpetError, shortHash } from '@limpet/core';
import type { FollowedSession } from '../base/api-types.ts';
import type { ControlPeer, ControlServer } from '../base/control-server.ts';

/** How long a worker may take to search its sessions. It does so in slices, so that no request waits for it. */
const searchMs = failureTime(3_000);
/** Ids of found sessions are cached, because a client that follows a session polls for it. */
const knownMax = 100;
/** A session that was found before may be moving between nodes, so the search is repeated for this long. */
const moveMs = 5_000;
const againMs = 50;
const heaviestMax = 100;
const heaviestDefault = 10;

type Found = FollowedSession & { readonly id: string };

/** `limpet sessions --top`. */
export interface HeaviestResult {
  readonly sessions: readonly ShownSession[];
  /** Nodes that have not answered in time. */
  readonly silent: readonly string[];
}

export interface ShownSession extends Omit<HeavySession, 'id'> {
  /** The short hash that logs show instead of the id. */
  readonly hash: string;
  readonly node: string;
  /** Grants access to the session, so it is included only on request. */
  readonly id?: string;
}

/** Asks all workers about their sessions. */
export class SessionFinder {
  readonly #control: ControlServer;
  /** Ids by short hash, the one found last at the end. */
  readonly #known = new Map<string, string>();

  constructor(control: ControlServer) {
    this.#control = control;
  }

  async findHeaviest(wanted: number | undefined, withIds: boolean): Promise<HeaviestResult> {
    const count = Number.isInteger(wanted) ? Math.min(Math.max(Number(wanted), 1), heaviestMax) : heaviestDefault;
    const peers = this.#control.of('app');
    const replies = await Promise.all(
      peers.map((peer) => this.#control.ask(peer, { kind: 'heaviest', count }, searchMs)),
    );
    const reported = peers.flatMap(({ name: node }, at) =>
      (replies[at]?.sessions ?? []).map(({ id, ...rest }) => ({
        hash: shortHash(id),
        node,
        ...rest,
        ...(withIds && { id }),
      })),
    );
    // Several workers report a session while it moves, and before the first view.
    const sessions = [...new Map(reported.map((session) => [session.hash, session])).values()];
    const silent = peers.filter((_, at) => replies[at] === null).map(({ name }) => name);
    return { sessions: sessions.sort((a, b) => b.bytes - a.bytes).slice(0, count), silent };
  }

  /** Finds where a session is now. `name`: its id or short hash. Rejects with LIMPET_NO_SUCH_SESSION. */
  async find(name: string): Promise<Found> {
    const known = [...this.#known].find((names) => names.includes(name));
    const end = performance.now() + (known === undefined ? 0 : moveMs);
    for (;;) {
      // Resolves at the first hit, without waiting for the other workers.
      const asked = this.#control.of('app').map((peer) => this.#findAt(peer, known?.[1] ?? name));
      const found = await Promise.any(asked).catch(() => null);
      if (found !== null) return this.#remember(found);
      if (performance.now() >= end) break;
      await sleep(againMs);
    }
    if (known !== undefined) this.#known.delete(known[0]);
    // A full id is a secret, and the error may be shown and logged.
    throw new LimpetError('LIMPET_NO_SUCH_SESSION', { name: name.length > 8 ? `${name.slice(0, 4)}…` : name });
  }

  /** Has the primary create an empty session with a new id. Resolves with whether the session exists now. */
  async create(id: string, primary: string): Promise<boolean> {
    const [peer] = this.#control.of('app', primary);
    return peer !== undefined && (await this.#control.ask(peer, { kind: 'create', id }, searchMs))?.isCreated === true;
  }

  /** Rejects if the worker does not have the session. */
  async #findAt(peer: ControlPeer, name: string): Promise<Found> {
    const session = (await this.#control.ask(peer, { kind: 'find', name }, searchMs))?.session;
    if (!session) throw new Error(`it is not at ${peer.name}`);
    const { id, version, createdAt, buddies, bytes, attributes } = session;
    return { hash: shortHash(id), id, primary: peer.name, buddies, version, createdAt, bytes, attributes };
  }

  #remember(found: Found): Found {
    this.#known.delete(found.hash);
    this.#known.set(found.hash, found.id);
    dropOldest(this.#known, knownMax);
    return found;
  }
}

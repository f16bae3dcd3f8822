import { serialize } from 'node:v8';
import type { PeerLinks, Peers } from '@limpet/session';
import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from 'socket.io-adapter';
import { asSent } from './as-sent.ts';
import type { Stamp, StoredEvent } from './event-history.ts';
import { eventPacket, type ServerSocket, SocketReplicator } from './socket-replicator.ts';

type Broadcast = Extract<ClusterMessage, { type: MessageType.BROADCAST }>;

type AdapterMessage =
  /** `place`: only on a broadcast that is replayed to clients that recover. */
  | { readonly kind: 'message'; readonly message: ClusterMessage; readonly place?: Stamp }
  | { readonly kind: 'response'; readonly response: ClusterResponse };

/** A namespace of socket.io. */
export interface NamespaceLike {
  readonly name: string;
}

interface Packet {
  readonly type: number;
  readonly id?: number;
  readonly data: readonly unknown[];
}

interface AdapterContext {
  readonly peers: Peers | null;
  readonly links: PeerLinks;
  /** Null unless the server has `connectionStateRecovery`. */
  replicator: SocketReplicator | null;
}

const topic = 'socket.io';
/** Acknowledges a `serverSideEmit` for a node without the namespace. The app does not see it. */
const noNamespace = '\0limpet: no such namespace';
/** Added to the time after which socket.io notices a dead connection, for a busy process. */
const graceMarginMs = 15_000;

/** The adapter class for one socket.io server. */
export function adapterOver(peers: Peers | null): new (namespace: NamespaceLike) => ClusterAdapter {
  const shared: AdapterContext = { peers, links: peers?.links ?? plainLinks(peers), replicator: null };
  const adapters = new Map<string, PeerAdapter>();
  peers?.receive(topic, (received) => {
    const envelope = received as AdapterMessage;
    if (envelope.kind === 'response') return adapters.get(envelope.response.nsp)?.onEnvelope(envelope, '');
    const { message, place } = envelope;
    // The event is stored even without the namespace, because a client that reconnects here creates it.
    const offset = place && shared.replicator?.recovery.addEvent(storedEvent(message as Broadcast, place));
    if (offset === null) return;
    const adapter = adapters.get(message.nsp);
    if (adapter !== undefined) return adapter.onEnvelope(envelope, offset ?? '');
    const response = emptyResponseTo(message);
    if (response !== null) peers.send(topic, { kind: 'response', response } satisfies AdapterMessage);
  });
  return class extends PeerAdapter {
    constructor(namespace: NamespaceLike) {
      super(namespace, shared);
      adapters.set(namespace.name, this);
    }

    override close(): void {
      if (adapters.get(this.nsp.name) === this) adapters.delete(this.nsp.name);
    }
  };
}

/** For an app without a cluster, or in the worker of an older release. Only sockets that disconnect in an orderly way recover there. */
const plainLinks = (peers: Peers | null): PeerLinks => ({
  send: (name, message) => peers?.send(name, message),
  flush: () => {},
  watch: (name, watcher) => peers?.receive(name, (message) => watcher.message(message, '')),
});

/** A dynamic namespace exists only on the nodes that have used it, but the sender of a request waits for all nodes. */
function emptyResponseTo(message: ClusterMessage): ClusterResponse | null {
  const requestId = 'data' in message && 'requestId' in message.data ? message.data.requestId : undefined;
  if (requestId === undefined) return null;
  const from = { uid: '', nsp: message.nsp };
  if (message.type === MessageType.FETCH_SOCKETS)
    return { type: MessageType.FETCH_SOCKETS_RESPONSE, data: { requestId, sockets: [] }, ...from };
  if (message.type === MessageType.SERVER_SIDE_EMIT)
    return { type: MessageType.SERVER_SIDE_EMIT_RESPONSE, data: { requestId, packet: noNamespace }, ...from };
  return { type: MessageType.BROADCAST_CLIENT_COUNT, data: { requestId, clientCount: 0 }, ...from };
}

/** socket.io replays neither volatile events nor those with an acknowledgement. */
const isReplayed = ({ type, id }: Packet, flags: BroadcastOptions['flags']): boolean =>
  type === eventPacket && id === undefined && flags?.volatile === undefined;

function storedEvent({ nsp, data: { packet, opts } }: Broadcast, stamp: Stamp): StoredEvent {
  const { rooms, except, flags } = opts;
  const data = serialize((packet as Packet).data);
  return { stamp, namespace: nsp, rooms, except, isLocal: flags?.local === true, data };
}

/** socket.io does not ask the adapter about a client without an offset, which is every client that has not received an event yet. */
function recoverWithoutOffset(namespace: {
  _add?: (client: unknown, auth: object, ...rest: unknown[]) => unknown;
}): void {
  const add = namespace._add;
  if (typeof add !== 'function') return;
  namespace._add = (client, auth, ...rest) =>
    add.call(namespace, client, 'pid' in auth ? { offset: '', ...auth } : auth, ...rest);
}

class PeerAdapter extends ClusterAdapter {
  readonly #peers: Peers | null;
  readonly #links: PeerLinks;
  readonly #replicator: SocketReplicator | null;

  constructor(namespace: NamespaceLike, shared: AdapterContext) {
    super(namespace);
    const { connectionStateRecovery, pingInterval = 25_000, pingTimeout = 20_000 } = this.nsp.server.opts ?? {};
    if (connectionStateRecovery) {
      const graceMs = pingInterval + pingTimeout + graceMarginMs;
      const windowMs = connectionStateRecovery.maxDisconnectionDuration;
      shared.replicator ??= new SocketReplicator(shared.links, { windowMs, graceMs });
      recoverWithoutOffset(this.nsp);
    }
    this.#peers = shared.peers;
    this.#links = shared.links;
    this.#replicator = shared.replicator;
  }

  onEnvelope(envelope: AdapterMessage, offset: string): void {
    if (envelope.kind === 'message') this.onMessage(envelope.message, offset);
    else this.onResponse(envelope.response);
  }

  /** Counts this node and the connected ones, from which socket.io expects responses. */
  override serverCount(): Promise<number> {
    return Promise.resolve(1 + (this.#peers?.connected ?? 0));
  }

  override serverSideEmit(packet: unknown[]): Promise<unknown> {
    const ack = packet.at(-1);
    if (typeof ack !== 'function') return super.serverSideEmit(packet);
    const filtered = (error: unknown, responses: readonly unknown[]): unknown =>
      ack(
        error,
        responses.filter((response) => response !== noNamespace),
      );
    return super.serverSideEmit([...packet.slice(0, -1), filtered]);
  }

  override addAll(id: string, rooms: Set<string>): void {
    super.addAll(id, rooms);
    this.#onRoomsChanged(id, rooms);
  }

  override del(id: string, room: string): void {
    super.del(id, room);
    this.#onRoomsChanged(id, [room]);
  }

  #onRoomsChanged(id: string, rooms: Iterable<string>): void {
    const socket: ServerSocket | undefined = this.#replicator === null ? undefined : this.nsp.sockets.get(id);
    if (socket !== undefined) this.#replicator?.onRoomsChanged(socket, rooms);
  }

  /** socket.io calls this at every disconnect, after `persistSession` if the socket may recover. */
  override delAll(id: string): void {
    this.#replicator?.onDisconnect(id, false);
    super.delAll(id);
  }

  override persistSession({ sid }: Omit<Session, 'missedPackets'>): void {
    this.#replicator?.onDisconnect(sid, true);
  }

  override async restoreSession(pid: string, offset: string): Promise<Session> {
    // socket.io expects null for "not recovered", though its types leave that out.
    return ((await this.#replicator?.restore(this.nsp.name, pid, offset)) ?? null) as Session;
  }

  override broadcast(packet: Packet, options: BroadcastOptions): Promise<void> {
    if (this.#replicator === null || !isReplayed(packet, options.flags)) return super.broadcast(packet, options);
    return this.#broadcastStored(this.#replicator, packet, options);
  }

  async #broadcastStored(replicator: SocketReplicator, packet: Packet, options: BroadcastOptions): Promise<void> {
    const event = this.#publishStored(replicator, packet, options);
    // The base class delivers everything else after one `await`, and the order must hold. The event is stored only when it is delivered,
    // so that a socket which recovers in between gets it once.
    await null;
    const offset = event && replicator.recovery.addEvent(event);
    replicator.beforeEvent(options.rooms);
    // A copy, because a parent namespace passes one packet to all its children.
    Adapter.prototype.broadcast.call(this, { ...packet, data: [...packet.data, offset ?? 'none'] }, options);
  }

  /** Null if V8 cannot copy the event. It still reaches the sockets of this node, with an offset that allows no recovery. */
  #publishStored({ recovery }: SocketReplicator, packet: Packet, options: BroadcastOptions): StoredEvent | null {
    const opts = { rooms: [...options.rooms], except: [...(options.except ?? [])], flags: options.flags };
    const isLocal = options.flags?.local === true;
    try {
      const message = asSent({
        uid: this.uid,
        nsp: this.nsp.name,
        type: MessageType.BROADCAST,
        data: { packet, opts },
      });
      const event = storedEvent(message as Broadcast, recovery.stamp({ isLocal }));
      if (!isLocal) this.#links.send(topic, { kind: 'message', message, place: event.stamp });
      return event;
    } catch {
      return null;
    }
  }

  protected override doPublish(message: ClusterMessage): Promise<string> {
    this.#peers?.send(topic, asSent({ kind: 'message', message } satisfies AdapterMessage));
    return Promise.resolve('');
  }

  /** Sent to all nodes: only the sender of the request knows its id. */
  protected override doPublishResponse(_requester: string, response: ClusterResponse): Promise<void> {
    this.#peers?.send(topic, asSent({ kind: 'response', response } satisfies AdapterMessage));
    return Promise.resolve();
  }
}

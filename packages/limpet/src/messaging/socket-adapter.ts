import type { Peers } from '@limpet/session';
import {
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from 'socket.io-adapter';
import { asSent } from './as-sent.ts';
import { type Disconnected, type EmittedEvent, SocketRecovery, type Stamp } from './socket-recovery.ts';

type AdapterMessage =
  | { readonly kind: 'message'; readonly message: ClusterMessage; readonly stamp?: Stamp | undefined }
  | { readonly kind: 'response'; readonly response: ClusterResponse };

type RecoveryMessage =
  | { readonly kind: 'disconnected'; readonly disconnected: Disconnected }
  | { readonly kind: 'restored'; readonly pid: string };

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
  /** Null unless the server has `connectionStateRecovery`. */
  recovery: SocketRecovery | null;
}

const topic = 'socket.io';
const recoveryTopic = 'socket.io recovery';
const eventPacket = 2;
/** Acknowledges a `serverSideEmit` for a node without the namespace. The app does not see it. */
const noNamespace = '\0limpet: no such namespace';

/** The adapter class for one socket.io server. */
export function adapterOver(peers: Peers | null): new (namespace: NamespaceLike) => ClusterAdapter {
  const shared: AdapterContext = { peers, recovery: null };
  const adapters = new Map<string, PeerAdapter>();
  peers?.receive(topic, (received) => {
    const envelope = received as AdapterMessage;
    if (envelope.kind === 'response') return adapters.get(envelope.response.nsp)?.take(envelope, '');
    const { message, stamp } = envelope;
    // Record the event even without the namespace, because a client that reconnects here creates it.
    const event = stamp && eventOf(message);
    const offset = event && shared.recovery?.record(stamp, event);
    const adapter = adapters.get(message.nsp);
    if (adapter !== undefined) return adapter.take(envelope, offset ?? '');
    const response = emptyResponseTo(message);
    if (response !== null) peers.send(topic, { kind: 'response', response } satisfies AdapterMessage);
  });
  peers?.receive(recoveryTopic, (received) => {
    const envelope = received as RecoveryMessage;
    if (envelope.kind === 'restored') shared.recovery?.forget(envelope.pid);
    else shared.recovery?.keep(envelope.disconnected);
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

function eventOf(message: ClusterMessage): EmittedEvent | null {
  if (message.type !== MessageType.BROADCAST || message.data.requestId !== undefined) return null;
  const packet = message.data.packet as Packet;
  const { rooms, except, flags } = message.data.opts;
  return isReplayed(packet, flags)
    ? { namespace: message.nsp, rooms, except, isLocal: false, data: packet.data }
    : null;
}

class PeerAdapter extends ClusterAdapter {
  readonly #peers: Peers | null;
  readonly #recovery: SocketRecovery | null;

  constructor(namespace: NamespaceLike, shared: AdapterContext) {
    super(namespace);
    const options = this.nsp.server.opts?.connectionStateRecovery;
    if (options) shared.recovery ??= new SocketRecovery(options.maxDisconnectionDuration);
    this.#peers = shared.peers;
    this.#recovery = shared.recovery;
  }

  take(envelope: AdapterMessage, offset: string): void {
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

  override async broadcast(packet: Packet, options: BroadcastOptions): Promise<void> {
    if (this.#recovery === null || !isReplayed(packet, options.flags)) return super.broadcast(packet, options);
    // The offset is appended in place, and a parent namespace passes one packet to all its children.
    const data = [...packet.data];
    if (options.flags?.local) {
      const [rooms, except] = [[...options.rooms], [...(options.except ?? [])]];
      const event = { namespace: this.nsp.name, rooms, except, isLocal: true, data };
      // Awaited like a published event, so that clients get the offsets in order.
      data.push(await this.#recordLocal(this.#recovery, event));
    }
    return super.broadcast({ ...packet, data }, options);
  }

  #recordLocal(recovery: SocketRecovery, event: EmittedEvent): Promise<string> {
    try {
      return Promise.resolve(recovery.record(recovery.stamp(true), asSent(event) as EmittedEvent));
    } catch {
      // V8 cannot copy the event. It is still delivered, with an offset that allows no recovery.
      return Promise.resolve('');
    }
  }

  override persistSession(socket: Disconnected['socket']): void {
    if (this.#recovery === null) return;
    const disconnected = this.#recovery.describe(this.nsp.name, socket);
    this.#recovery.keep(disconnected);
    try {
      this.#peers?.send(recoveryTopic, asSent({ kind: 'disconnected', disconnected } satisfies RecoveryMessage));
    } catch {
      // V8 cannot copy `socket.data`, so only this node can restore the socket.
    }
  }

  override restoreSession(pid: string, offset: string): Promise<Session> {
    const session = this.#recovery?.restore(this.nsp.name, pid, offset) ?? null;
    if (session !== null) this.#peers?.send(recoveryTopic, { kind: 'restored', pid } satisfies RecoveryMessage);
    // socket.io expects null for "not recovered", though its types leave that out.
    return Promise.resolve(session as Session);
  }

  protected override doPublish(original: ClusterMessage): Promise<string> {
    if (this.#peers === null && this.#recovery === null) return Promise.resolve('');
    const message = asSent(original) as ClusterMessage;
    const event = eventOf(message);
    const stamp = event === null ? undefined : this.#recovery?.stamp(false);
    this.#peers?.send(topic, { kind: 'message', message, stamp } satisfies AdapterMessage);
    return Promise.resolve((event && stamp && this.#recovery?.record(stamp, event)) ?? '');
  }

  /** Sent to all nodes: only the sender of the request knows its id. */
  protected override doPublishResponse(_requester: string, response: ClusterResponse): Promise<void> {
    this.#peers?.send(topic, asSent({ kind: 'response', response } satisfies AdapterMessage));
    return Promise.resolve();
  }
}

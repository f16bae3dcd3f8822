import { randomBytes } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { deserialize, serialize } from 'node:v8';
import { attempt } from '@limpet/core';
import type { PeerLinks } from '@limpet/session';
import type { Session } from 'socket.io-adapter';
import { asSent } from './as-sent.ts';
import { bytesOf, type Positions, type StoredEvent } from './event-history.ts';
import {
  isFor,
  type RecoveryHello,
  type RecoveryTimes,
  type Replayed,
  type SocketRecord,
  SocketRecovery,
} from './socket-recovery.ts';

/** The parts of socket.io's `Socket` that are used here. Its types call `pid` and `packet` private. */
export interface ServerSocket {
  readonly id: string;
  readonly pid: string;
  readonly data: unknown;
  readonly rooms: ReadonlySet<string>;
  readonly nsp: { readonly name: string };
  readonly conn: {
    on(event: 'packet', listener: () => void): unknown;
    off(event: 'packet', listener: () => void): unknown;
    /** `discard`: without waiting for what has not been sent. socket.io counts this as a broken connection. */
    close(discard: boolean): unknown;
  };
  /** Writes a packet that does not go through the adapter, such as an acknowledgement. */
  packet(packet: { readonly type: number; readonly data: unknown }, options?: unknown): void;
}

type RecoveryMessage =
  | { readonly kind: 'socket'; readonly socket: SocketRecord }
  | { readonly kind: 'sockets'; readonly from: string; readonly sockets: readonly SocketRecord[] }
  | { readonly kind: 'events'; readonly events: readonly StoredEvent[] }
  /** The client of this socket has reconnected, so its old connection is dead. */
  | { readonly kind: 'reconnected'; readonly sid: string }
  | { readonly kind: 'hello'; readonly hello: RecoveryHello };

interface LocalSocket {
  readonly socket: ServerSocket;
  readonly onPacket: () => void;
  /** When it joined each room. */
  readonly rooms: Map<string, number>;
  /** What the other nodes have. */
  record: SocketRecord;
  hasNewRooms: boolean;
}

const disconnectPacket = 1;
export const eventPacket = 2;
/** How long a client that reconnects waits for messages from other nodes that may decide whether it recovers. */
const recoveryWaitMs = 3_000;
/** `socket.data` is compared again this long after a packet, for handlers that change it after an `await`. */
const recheckMs = 1_000;
/** Well below the size of a frame. */
const batchBytesMax = 1024 ** 2;

/** The monotonic clock has the same origin in all processes, and is fine enough to order the events of different nodes. */
const now = (): number => Number(process.hrtime.bigint()) / 1e6;

/** Copies the state of this node's sockets to the other nodes while they are connected, and restores sockets from such copies. */
export class SocketReplicator {
  readonly recovery: SocketRecovery;
  readonly #links: PeerLinks;
  readonly #topic: string;
  /** By socket id. */
  readonly #sockets = new Map<string, LocalSocket>();
  /** Sockets to compare at the end of this turn of the event loop, and again after `recheckMs`. */
  readonly #touched = new Set<LocalSocket>();
  readonly #recent = new Set<LocalSocket>();
  /** The `data` of sockets that disconnected here. On this node they get the object itself back, as from socket.io's own adapter. */
  readonly #originalData = new WeakMap<SocketRecord, unknown>();
  /** By socket id: recovered, but still in the app's middlewares. */
  readonly #connecting = new Map<string, { readonly record: SocketRecord; readonly positions: Positions }>();
  /** By peer: the nodes whose snapshot has arrived, and the time until which that of the others is waited for. */
  readonly #nodes = new Map<string, string>();
  readonly #awaited = new Map<string, number>();
  #change: Promise<void> | null = null;
  #onChange: () => void = () => {};

  constructor(links: PeerLinks, topic: string, times: RecoveryTimes) {
    this.recovery = new SocketRecovery(randomBytes(4).toString('hex'), times, now);
    this.#links = links;
    this.#topic = topic;
    links.watch(topic, {
      open: (peer) => this.#sendSnapshot(peer),
      message: (message, peer) => this.#onMessage(message as RecoveryMessage, peer),
      close: (peer) => this.#onLost(peer),
    });
  }

  /** Called when the socket has joined or left these rooms. It joins a room of its own when it connects. */
  onRoomsChanged(socket: ServerSocket, rooms: Iterable<string>): void {
    const known = this.#sockets.get(socket.id);
    const local = known ?? this.#add(socket);
    for (const room of known === undefined ? [...local.rooms.keys(), ...socket.rooms] : rooms) {
      if (!socket.rooms.has(room)) local.rooms.delete(room);
      else if (!local.rooms.has(room)) local.rooms.set(room, now());
    }
    local.hasNewRooms = true;
    this.#touch(local);
  }

  /** Called before a client gets an event for `rooms`: what it sees must not be ahead of what the other nodes have. */
  beforeEvent(rooms: Iterable<string>): void {
    for (const room of rooms) {
      const local = this.#sockets.get(room);
      if (local !== undefined) this.#publish(local);
    }
    this.#publishTouched();
    this.#links.flush();
  }

  /** `isRecoverable`: the connection broke. Otherwise one side has closed the socket on purpose. */
  onDisconnect(id: string, isRecoverable: boolean): void {
    this.#connecting.delete(id);
    const local = this.#sockets.get(id);
    if (local === undefined) return;
    const { socket, record, rooms, onPacket } = local;
    socket.conn.off('packet', onPacket);
    this.#sockets.delete(id);
    this.#touched.delete(local);
    this.#recent.delete(local);
    const ended = { ...record, rooms, at: now(), disconnectedAt: now() };
    const last: SocketRecord = isRecoverable
      ? { ...ended, state: 'disconnected', data: pack(socket.data), positions: this.recovery.recentPositions }
      : { ...ended, state: 'closed', data: null, rooms: new Map() };
    if (isRecoverable) this.#originalData.set(last, socket.data);
    this.#send(last);
    this.#onChange();
  }

  /** Null if the socket cannot be recovered with all of its events. */
  async restore(namespace: string, pid: string, offset: string): Promise<Session | null> {
    const endsAt = now() + recoveryWaitMs;
    let hasAskedToClose = false;
    for (;;) {
      const isInformed = [...this.#awaited.values()].every((until) => until < now());
      const verdict = isInformed ? this.recovery.recover(namespace, pid, offset) : null;
      if (verdict?.kind === 'recovered') return this.#toSession(verdict.socket, verdict.missed);
      if (verdict?.kind === 'refused' || (isInformed && now() > endsAt)) return null;
      if (verdict?.kind === 'connected' && !hasAskedToClose) {
        hasAskedToClose = true;
        const message: RecoveryMessage = { kind: 'reconnected', sid: verdict.sid };
        if (this.#sockets.has(verdict.sid)) this.#onMessage(message, '');
        else this.#links.send(this.#topic, message);
      }
      await this.#nextChange();
      // Each client gets a turn of its own: an event that the `connection` handler of one emits must find the next one restored or not.
      await nextTurn();
    }
  }

  #toSession(record: SocketRecord, missed: readonly Replayed[]): Session {
    const { sid, pid, rooms } = record;
    const replayedAt = missed.at(-1)?.event.stamp.at ?? 0;
    this.#connecting.set(sid, { record: { ...record, replayedAt }, positions: this.recovery.positions });
    const data = this.#originalData.has(record) ? this.#originalData.get(record) : unpack(record.data ?? '');
    return { sid, pid, rooms: [...rooms.keys()], data, missedPackets: missed.map(argumentsOf) };
  }

  #add(socket: ServerSocket): LocalSocket {
    const restored = this.#connecting.get(socket.id);
    this.#connecting.delete(socket.id);
    const record: SocketRecord = {
      pid: socket.pid,
      sid: socket.id,
      namespace: socket.nsp.name,
      rooms: restored?.record.rooms ?? new Map(),
      data: null,
      replayedAt: restored?.record.replayedAt ?? 0,
      node: this.recovery.node,
      at: now(),
      state: 'connected',
    };
    const local: LocalSocket = {
      socket,
      record,
      rooms: new Map(record.rooms),
      hasNewRooms: true,
      onPacket: () => this.#touch(local),
    };
    this.#sockets.set(socket.id, local);
    // Nothing announces a change of `socket.data`, so it is compared around each packet. Heartbeats are packets, too.
    socket.conn.on('packet', local.onPacket);
    const write = socket.packet;
    socket.packet = (packet, options) => {
      // socket.io tells the client first. A kill right after that must not let a socket recover that the app has thrown out.
      if (packet.type === disconnectPacket) this.onDisconnect(socket.id, false);
      this.beforeEvent([socket.id]);
      write.call(socket, packet, options);
    };
    // What was emitted while the app's middlewares ran has reached neither the replay nor the socket.
    for (const missed of restored === undefined ? [] : this.recovery.missed(record, restored.positions))
      write.call(socket, { type: eventPacket, data: argumentsOf(missed) });
    return local;
  }

  #touch(local: LocalSocket): void {
    if (this.#touched.size === 0) setImmediate(() => this.#publishTouched());
    this.#touched.add(local);
    if (this.#recent.size === 0) setTimeout(() => this.#publishRecent(), recheckMs).unref();
    this.#recent.add(local);
  }

  #publishTouched(): void {
    for (const local of this.#touched) this.#publish(local);
  }

  #publishRecent(): void {
    for (const local of this.#recent) this.#publish(local);
    this.#recent.clear();
  }

  #publish(local: LocalSocket): void {
    this.#touched.delete(local);
    const data = pack(local.socket.data);
    if (data === local.record.data && !local.hasNewRooms) return;
    local.record = { ...local.record, rooms: new Map(local.rooms), data, at: now() };
    local.hasNewRooms = false;
    this.#send(local.record);
  }

  #send(socket: SocketRecord): void {
    this.recovery.addSocket(socket);
    this.#links.send(this.#topic, { kind: 'socket', socket } satisfies RecoveryMessage);
  }

  #sendSnapshot(peer: string): void {
    if (!this.#nodes.has(peer)) this.#awaited.set(peer, now() + recoveryWaitMs);
    const send = (message: RecoveryMessage): void => this.#links.send(this.#topic, message, peer);
    const { sockets, events, hello } = this.recovery.snapshot();
    const socketBytes = ({ data, rooms }: SocketRecord): number => (data?.length ?? 0) + 128 * (1 + rooms.size);
    for (const batch of batches(sockets, socketBytes)) send({ kind: 'sockets', from: hello.node, sockets: batch });
    for (const batch of batches(events, bytesOf)) send({ kind: 'events', events: batch });
    send({ kind: 'hello', hello });
  }

  #onMessage(message: RecoveryMessage, peer: string): void {
    if (message.kind === 'socket') this.recovery.addSocket(message.socket);
    else if (message.kind === 'sockets')
      for (const socket of message.sockets) this.recovery.addCopiedSocket(socket, message.from);
    else if (message.kind === 'events') for (const event of message.events) this.#deliverLate(event);
    else if (message.kind === 'reconnected') this.#sockets.get(message.sid)?.socket.conn.close(true);
    else {
      this.recovery.onHello(message.hello);
      this.#nodes.set(peer, message.hello.node);
      this.#awaited.delete(peer);
    }
    this.#onChange();
  }

  /** The event was emitted while there was no link from its node to this one. */
  #deliverLate(event: StoredEvent): void {
    const offset = this.recovery.addEvent(event);
    if (offset === null) return;
    for (const { socket, record } of this.#sockets.values())
      if (isFor(event, record)) socket.packet({ type: eventPacket, data: argumentsOf({ event, offset }) });
  }

  #onLost(peer: string): void {
    const node = this.#nodes.get(peer);
    if (node !== undefined) this.recovery.onNodeLost(node);
    this.#nodes.delete(peer);
    this.#awaited.delete(peer);
    this.#onChange();
  }

  /** Resolves at the next message about a socket or a node. The timer covers events, and the ends of waits. */
  #nextChange(): Promise<void> {
    this.#change ??= new Promise((resolve) => {
      const timer = setTimeout(() => this.#onChange(), 50);
      this.#onChange = () => {
        clearTimeout(timer);
        this.#change = null;
        resolve();
      };
    });
    return this.#change;
  }
}

const argumentsOf = ({ event, offset }: Replayed): unknown[] => [...deserialize(event.data), offset];

/** A string, because it is smaller than a buffer and quick to compare. Null if V8 cannot copy the value, or if it is too large to send. */
function pack(data: unknown): string | null {
  const bytes = attempt(() => serialize(asSent(data)), null);
  return bytes === null || bytes.length > batchBytesMax ? null : bytes.toString('latin1');
}

const unpack = (text: string): unknown => deserialize(Buffer.from(text, 'latin1'));

function* batches<Item>(items: readonly Item[], sizeOf: (item: Item) => number): Generator<Item[]> {
  let [batch, bytes]: [Item[], number] = [[], 0];
  for (const item of items) {
    if (batch.length > 0 && bytes + sizeOf(item) > batchBytesMax) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(item);
    bytes += sizeOf(item);
  }
  if (batch.length > 0) yield batch;
}

import { randomBytes } from 'node:crypto';
import { deserialize, serialize } from 'node:v8';
import type { Session } from 'socket.io-adapter';

/** The place of an event in the stream of the node that emitted it. Times are milliseconds since the epoch. */
export interface Stamp {
  readonly stream: string;
  /** From 1, without gaps. */
  readonly number: number;
  readonly at: number;
  readonly previousAt: number;
}

export interface EmittedEvent {
  readonly namespace: string;
  readonly rooms: readonly string[];
  readonly except: readonly string[];
  /** Emitted with `io.local`. */
  readonly isLocal: boolean;
  readonly data: unknown;
}

/** For each stream, the number of the last event. */
type Positions = Map<string, number>;

export interface Disconnected {
  readonly namespace: string;
  readonly socket: Omit<Session, 'missedPackets'>;
  readonly at: number;
  /** The node that had the socket, and what it had received. */
  readonly node: { readonly id: string; readonly startedAt: number; readonly positions: Positions };
}

interface BufferedEvent extends EmittedEvent {
  readonly stamp: Stamp;
  readonly data: Buffer;
}

interface Stream {
  last: Stamp;
  /** The newest event that never arrived, or was evicted before its time. */
  missing: Pick<Stamp, 'number' | 'at'> | null;
}

const eventBytesMax = 32 * 1024 ** 2;
/** Approximate memory overhead per event. */
const entryBytes = 512;
const socketsMax = 50_000;
/** Events are kept this much longer than sockets: socket.io notices a dead connection after up to 45 s. */
const graceMs = 60_000;

const newId = (): string => randomBytes(4).toString('hex');

const formatOffset = (at: number, positions: Positions): string =>
  [at.toString(36), ...Array.from(positions, ([stream, number]) => `${stream}.${number.toString(36)}`)].join('-');

/** The offset comes from the client, so the pattern limits its size. */
function parseOffset(text: string): { readonly at: number; readonly seen: Positions } | null {
  if (!/^[0-9a-z]{1,10}(?:-[0-9a-f]{8}\.[0-9a-z]{1,10}){1,512}$/.test(text)) return null;
  const [at = '', ...parts] = text.split('-');
  const seen = new Map(parts.map((part) => [part.slice(0, 8), Number.parseInt(part.slice(9), 36)]));
  return { at: Number.parseInt(at, 36), seen };
}

/**
 * The recent events and disconnected sockets of all nodes, for socket.io's connection state recovery. Nodes receive events in
 * different orders, so the offset of a client is a version vector: any node can tell from it which events the client has missed.
 */
export class SocketRecovery {
  readonly #windowMs: number;
  readonly #now: () => number;
  readonly #id = newId();
  readonly #startedAt: number;
  /** A queue that begins at `#first`. */
  #entries: (BufferedEvent | undefined)[] = [];
  #first = 0;
  #bytes = 0;
  readonly #streams = new Map<string, Stream>();
  readonly #sockets = new Map<string, Disconnected>();
  /** By `isLocal`: local events have their own stream, because other nodes would take them for gaps. */
  readonly #emitted = new Map<boolean, Stamp>();

  /** `windowMs`: socket.io's `maxDisconnectionDuration`. */
  constructor(windowMs: number, now = Date.now) {
    this.#windowMs = windowMs;
    this.#now = now;
    this.#startedAt = now();
  }

  /** For the next event of this node. After a pause a new stream begins, because all nodes forget an idle one. */
  stamp(isLocal: boolean): Stamp {
    const [at, last] = [this.#now(), this.#emitted.get(isLocal)];
    const stamp =
      last === undefined || at - last.at > this.#windowMs
        ? { stream: newId(), number: 1, at, previousAt: 0 }
        : { stream: last.stream, number: last.number + 1, at, previousAt: last.at };
    this.#emitted.set(isLocal, stamp);
    return stamp;
  }

  /** Returns the offset to deliver with the event. */
  record(stamp: Stamp, { namespace, rooms, except, isLocal, data }: EmittedEvent): string {
    const entry = { stamp, namespace, rooms, except, isLocal, data: serialize(data) };
    const known = this.#streams.get(stamp.stream);
    const hasGap = stamp.number !== (known?.last.number ?? 0) + 1;
    const missing = hasGap ? { number: stamp.number - 1, at: stamp.previousAt } : (known?.missing ?? null);
    this.#streams.set(stamp.stream, { last: stamp, missing });
    this.#entries.push(entry);
    this.#bytes += entry.data.length + entryBytes;
    this.#evictEvents();
    return formatOffset(stamp.at, this.#positions());
  }

  /** The state that all nodes store for a socket that has just disconnected from this one. */
  describe(namespace: string, socket: Disconnected['socket']): Disconnected {
    const node = { id: this.#id, startedAt: this.#startedAt, positions: this.#positions() };
    return { namespace, socket, at: this.#now(), node };
  }

  keep(disconnected: Disconnected): void {
    this.forget(disconnected.socket.pid);
    this.#sockets.set(disconnected.socket.pid, disconnected);
    for (const [pid, { at }] of this.#sockets) {
      if (this.#sockets.size <= socketsMax && this.#now() - at <= this.#windowMs) break;
      this.forget(pid);
    }
  }

  forget(pid: string): void {
    this.#sockets.delete(pid);
  }

  /** Null if the socket is unknown or expired, or if this node lacks an event that the client may have missed. */
  restore(namespace: string, pid: string, offset: string): Session | null {
    this.#evictEvents();
    const [kept, from] = [this.#sockets.get(pid), parseOffset(offset)];
    if (kept?.namespace !== namespace || from === null) return null;
    if (this.#now() - kept.at > this.#windowMs || this.#isExpired(from.at) || !this.#hasAll(from.seen, kept))
      return null;
    this.forget(pid);
    const seen = new Map([...from.seen].filter(([stream]) => this.#streams.has(stream)));
    const missedPackets: unknown[][] = [];
    for (const entry of this.#entries) {
      if (entry === undefined || entry.stamp.number <= (seen.get(entry.stamp.stream) ?? 0)) continue;
      const isMissed = from.seen.has(entry.stamp.stream) || entry.stamp.at >= kept.node.startedAt;
      seen.set(entry.stamp.stream, entry.stamp.number);
      if (isMissed && this.#isFor(entry, kept))
        missedPackets.push([...deserialize(entry.data), formatOffset(entry.stamp.at, seen)]);
    }
    return { ...kept.socket, missedPackets };
  }

  #isFor({ namespace, rooms, except, isLocal }: BufferedEvent, kept: Disconnected): boolean {
    if (namespace !== kept.namespace || (isLocal && kept.node.id !== this.#id)) return false;
    const isMember = (room: string): boolean => kept.socket.rooms.includes(room);
    return (rooms.length === 0 || rooms.some(isMember)) && !except.some(isMember);
  }

  #hasAll(seen: Positions, { node }: Disconnected): boolean {
    for (const [stream, { last, missing }] of this.#streams) {
      const number = seen.get(stream) ?? 0;
      // The client is ahead of this node, and would get the events under way twice.
      if (number > last.number) return false;
      if (missing !== null && number < missing.number && (number > 0 || missing.at >= node.startedAt)) return false;
    }
    const here = this.#positions();
    return [...node.positions].every(([stream, number]) => number <= (here.get(stream) ?? seen.get(stream) ?? 0));
  }

  #positions(): Positions {
    return new Map(Array.from(this.#streams, ([stream, { last }]) => [stream, last.number]));
  }

  #isExpired(at: number): boolean {
    return this.#now() - at > this.#windowMs + graceMs;
  }

  #evictEvents(): void {
    for (let entry = this.#entries[this.#first]; entry !== undefined; entry = this.#entries[this.#first]) {
      const { stamp, data } = entry;
      const isExpired = this.#isExpired(stamp.at);
      if (!isExpired && this.#bytes <= eventBytesMax) break;
      const stream = this.#streams.get(stamp.stream);
      if (!isExpired && stream !== undefined && stamp.number > (stream.missing?.number ?? 0)) stream.missing = stamp;
      this.#bytes -= data.length + entryBytes;
      this.#entries[this.#first++] = undefined;
    }
    if (this.#first > this.#entries.length / 2) [this.#entries, this.#first] = [this.#entries.slice(this.#first), 0];
    for (const [stream, { last }] of this.#streams) if (this.#isExpired(last.at)) this.#streams.delete(stream);
  }
}

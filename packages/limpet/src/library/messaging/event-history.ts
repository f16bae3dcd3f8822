/** The place of an event in the stream of the node that emitted it. Times are milliseconds on a clock that all nodes share. */
export interface Stamp {
  readonly stream: string;
  /** From 1, without gaps. */
  readonly number: number;
  readonly at: number;
  /** Tells a node that lacks the event before this one how old that is. */
  readonly previousAt: number;
}

export interface EventAudience {
  readonly namespace: string;
  readonly rooms: readonly string[];
  readonly except: readonly string[];
  /** Emitted with `io.local`. */
  readonly isLocal: boolean;
}

export interface StoredEvent extends EventAudience {
  readonly stamp: Stamp;
  /** The event's name and arguments, serialized. */
  readonly data: Buffer;
}

/** For each stream, the number of the last event. */
export type Positions = Map<string, number>;

interface Stream {
  /** Sorted by number. The slots before `first` are evicted. */
  events: (StoredEvent | undefined)[];
  first: number;
  /** The newest event that is known to exist, whether or not it is stored. */
  last: Stamp;
}

const bytesMax = 32 * 1024 ** 2;
/** Approximate memory overhead per event. */
const entryBytes = 512;

export const bytesOf = ({ data }: StoredEvent): number => data.length + entryBytes;

export const byTime = (a: StoredEvent, b: StoredEvent): number => a.stamp.at - b.stamp.at;

/** The recent socket.io events of all nodes, at most 32 MiB of them. */
export class EventHistory {
  readonly #streams = new Map<string, Stream>();
  #bytes = 0;

  get positions(): Positions {
    return new Map(Array.from(this.#streams, ([id, { last }]) => [id, last.number]));
  }

  get heads(): Stamp[] {
    return Array.from(this.#streams.values(), ({ last }) => last);
  }

  /** Returns whether the event is the newest of its stream. An older one only fills a gap. */
  add(event: StoredEvent): boolean {
    const { number } = event.stamp;
    const isNewest = number > (this.#streams.get(event.stamp.stream)?.last.number ?? 0);
    const stream = this.#advance(event.stamp);
    const index = indexAfter(stream, number);
    if (stream.events[index - 1]?.stamp.number === number) return false;
    stream.events.splice(index, 0, event);
    this.#bytes += bytesOf(event);
    return isNewest;
  }

  /** Records that the event exists. If it is not stored, it counts as a gap. */
  addHead(stamp: Stamp): void {
    this.#advance(stamp);
  }

  /** The stored events that follow `seen`, in no order across streams. */
  *after(seen: Positions): Generator<StoredEvent> {
    for (const [id, stream] of this.#streams) {
      for (let index = indexAfter(stream, seen.get(id) ?? 0); index < stream.events.length; index += 1)
        yield stream.events[index] as StoredEvent;
    }
  }

  /** Whether every event that follows `seen` and was emitted since `since` is stored. */
  isComplete(seen: Positions, since: number): boolean {
    for (const [id, stream] of this.#streams) {
      let number = seen.get(id) ?? 0;
      for (let index = indexAfter(stream, number); index < stream.events.length; index += 1) {
        const { stamp } = stream.events[index] as StoredEvent;
        if (stamp.number > number + 1 && stamp.previousAt >= since) return false;
        number = stamp.number;
      }
      if (stream.last.number > number && stream.last.at >= since) return false;
    }
    return true;
  }

  /** Drops the events before `before`, and the oldest ones above the limit. An idle stream is forgotten unless `isAlive`. */
  evict(before: number, isAlive: (stream: string) => boolean): void {
    for (;;) {
      let [oldest, oldestAt]: [Stream | null, number] = [null, Number.POSITIVE_INFINITY];
      for (const stream of this.#streams.values()) {
        const at = stream.events[stream.first]?.stamp.at;
        if (at !== undefined && at < oldestAt) [oldest, oldestAt] = [stream, at];
      }
      if (oldest === null || (oldestAt >= before && this.#bytes <= bytesMax)) break;
      this.#bytes -= bytesOf(oldest.events[oldest.first] as StoredEvent);
      oldest.events[oldest.first++] = undefined;
      if (oldest.first > oldest.events.length / 2)
        [oldest.events, oldest.first] = [oldest.events.slice(oldest.first), 0];
    }
    for (const [id, { last }] of this.#streams) if (last.at < before && !isAlive(id)) this.#streams.delete(id);
  }

  #advance(stamp: Stamp): Stream {
    const stream = this.#streams.getOrInsertComputed(stamp.stream, () => ({ events: [], first: 0, last: stamp }));
    if (stamp.number > stream.last.number) stream.last = stamp;
    return stream;
  }
}

/** The index of the first stored event with a higher number. */
function indexAfter({ events, first }: Stream, number: number): number {
  let [low, high] = [first, events.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((events[middle] as StoredEvent).stamp.number <= number) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Somebody who is to be sent to one upstream: what balancers tell each other by way of the supervisor. */
export interface Pin {
  readonly pool: string;
  /** A digest of the pool and of what he shows: a session id, an address. */
  readonly key: string;
  readonly upstream: string;
  /** Tag of the address there. */
  readonly address: number;
  /** An upstream's answer said so. Else a request was enough, and requests can be made up by anybody. */
  readonly isLearned: boolean;
  /** When it was decided, milliseconds since the epoch: of two that differ the later holds. */
  readonly setAt: number;
  readonly usedAt: number;
  /** Forgotten when unused for so long. */
  readonly idleMs: number;
}

/** The upstream of a value that many users have in common: it leads nowhere. */
export const noUpstream = '';

/** Pins of either kind that a process remembers, about 20 MB of each; the longest unused gives way. */
export const pinsMax = 100_000;

/** A use is told to the others when so much of the idle time has passed since the last one that was. */
const toldShare = 1 / 8;

interface PinEntry {
  readonly pin: Pin;
  usedAt: number;
  /** The `usedAt` that the others know. */
  toldAt: number;
}

/**
 * Who is pinned to which upstream, as far as that cannot be read from the request itself. Each balancer has one, and the
 * supervisor: what one of them is told goes to all others, so a balancer's death forgets nothing.
 *
 * Pins that requests alone have made are counted apart from those that answers taught: a flood of made-up ids pushes out
 * nothing but the like.
 */
export class PinTable {
  /** In order of use, the longest unused first. */
  readonly #learned = new Map<string, PinEntry>();
  readonly #claimed = new Map<string, PinEntry>();
  readonly #news = new Set<PinEntry>();
  readonly #max: number;

  constructor(max: number = pinsMax) {
    this.#max = max;
  }

  get size(): number {
    return this.#learned.size + this.#claimed.size;
  }

  /** Where this key is pinned to, null when nowhere. That is a use of it. */
  find(key: string, nowMs: number): Pin | null {
    const entry = this.#entry(key);
    if (entry === undefined) return null;
    if (hasEnded(entry, nowMs)) {
      this.#drop(entry);
      return null;
    }
    const pins = this.#kind(entry.pin);
    pins.delete(key);
    pins.set(key, entry);
    entry.usedAt = nowMs;
    if (nowMs - entry.toldAt > entry.pin.idleMs * toldShare) this.#tell(entry);
    return entry.pin;
  }

  /** Pins a key from now on. The same again is a use. */
  pin(wanted: Omit<Pin, 'setAt' | 'usedAt'>, nowMs: number): void {
    const known = this.find(wanted.key, nowMs);
    // What an answer has taught stays of that kind when the user is moved.
    const wasLearned = this.#learned.has(wanted.key);
    const isLearned = wanted.isLearned || wasLearned;
    const isSame = known?.upstream === wanted.upstream && known.address === wanted.address;
    if (isSame && isLearned === wasLearned) return;
    this.#tell(this.#put({ ...wanted, isLearned, setAt: nowMs, usedAt: nowMs }));
  }

  /** Takes over what others tell. Gives back what was new here: that is what a supervisor passes on. */
  learn(pins: readonly Pin[], nowMs: number): readonly Pin[] {
    return pins.filter((pin) => {
      const known = this.#entry(pin.key);
      if (hasEnded({ pin, usedAt: pin.usedAt }, nowMs) || (known !== undefined && !isNewer(pin, known))) return false;
      this.#put(pin);
      return true;
    });
  }

  /** What the others do not know yet; they do after this. */
  news(): readonly Pin[] {
    if (this.#news.size === 0) return [];
    const pins = Array.from(this.#news, current);
    this.#news.clear();
    return pins;
  }

  /** Everything, for somebody who knows nothing yet. */
  all(nowMs: number): readonly Pin[] {
    return [...this.#learned.values(), ...this.#claimed.values()]
      .filter((entry) => !hasEnded(entry, nowMs))
      .map(current);
  }

  #entry = (key: string): PinEntry | undefined => this.#learned.get(key) ?? this.#claimed.get(key);

  #kind = (pin: Pin): Map<string, PinEntry> => (pin.isLearned ? this.#learned : this.#claimed);

  #put(pin: Pin): PinEntry {
    const known = this.#entry(pin.key);
    if (known !== undefined) this.#drop(known);
    const entry = { pin, usedAt: pin.usedAt, toldAt: pin.usedAt };
    const pins = this.#kind(pin);
    pins.set(pin.key, entry);
    for (const longestUnused of pins.values()) {
      if (pins.size <= this.#max && !hasEnded(longestUnused, pin.usedAt)) break;
      this.#drop(longestUnused);
    }
    return entry;
  }

  #drop(entry: PinEntry): void {
    this.#kind(entry.pin).delete(entry.pin.key);
    this.#news.delete(entry);
  }

  #tell(entry: PinEntry): void {
    entry.toldAt = entry.usedAt;
    this.#news.add(entry);
  }
}

type UsedPin = Pick<PinEntry, 'pin' | 'usedAt'>;

const current = ({ pin, usedAt }: UsedPin): Pin => (usedAt === pin.usedAt ? pin : { ...pin, usedAt });

const hasEnded = ({ pin, usedAt }: UsedPin, nowMs: number): boolean => nowMs - usedAt >= pin.idleMs;

/** A total order, so that all tables end equal in whichever order they are told. */
function isNewer(pin: Pin, known: UsedPin): boolean {
  if (pin.setAt !== known.pin.setAt) return pin.setAt > known.pin.setAt;
  if (pin.upstream !== known.pin.upstream) return pin.upstream > known.pin.upstream;
  if (pin.address !== known.pin.address) return pin.address > known.pin.address;
  return pin.usedAt > known.usedAt;
}

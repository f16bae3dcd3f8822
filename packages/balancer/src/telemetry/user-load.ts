import { familyOf, type SessionFamily, type SessionId, type UserLoad } from '@limpet/core';
import { every } from '@limpet/transport';

const lookMs = 50;
/** What is left of a user's load at the next report: after some 20 s he is forgotten. */
const fading = 0.8;
const least = 0.01;
const usersMax = 50_000;
const toldMax = 100;

/**
 * How many requests each user has under way, on average over the last seconds. Looking at all from time to time costs requests nothing,
 * and a request that takes a hundred times as long is seen a hundred times as often (Little 1961).
 */
export class UserLoads {
  readonly #seen = new Map<SessionFamily, number>();
  /** The looks that `#seen` is made of, faded as it is. */
  #looks = 0;
  #stopLooks: (() => void) | null = null;

  /** Looks at `running` from now on; null: no more. */
  follow(running: (() => Iterable<readonly [SessionId, number]>) | null): void {
    this.#stopLooks?.();
    this.#stopLooks = running === null ? null : every(lookMs, () => this.look(running()));
    if (running === null) this.#seen.clear();
  }

  /** `running`: sessions with requests under way, and how many. */
  look(running: Iterable<readonly [SessionId, number]>): void {
    this.#looks += 1;
    for (const [session, count] of running) {
      const family = familyOf(session);
      const known = this.#seen.get(family);
      if (known !== undefined || this.#seen.size < usersMax) this.#seen.set(family, (known ?? 0) + count);
    }
  }

  /** The busiest first. */
  read(): readonly UserLoad[] {
    const looks = Math.max(1, this.#looks);
    const loads = [...this.#seen].map(([family, count]): UserLoad => ({ family, load: count / looks }));
    this.#looks *= fading;
    for (const [family, count] of this.#seen) {
      if (count * fading < least * looks) this.#seen.delete(family);
      else this.#seen.set(family, count * fading);
    }
    return loads.sort((a, b) => b.load - a.load).slice(0, toldMax);
  }
}

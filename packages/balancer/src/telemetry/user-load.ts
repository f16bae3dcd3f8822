import { familyOf, type SessionFamily, type SessionId, type UserLoad } from '@limpet/core';
import { every } from '@limpet/transport';

const lookMs = 50;
/** Decay factor per report: an idle user is forgotten after about 20 s. */
const fading = 0.8;
const least = 0.01;
const usersMax = 50_000;
const reportedMax = 100;

/**
 * How many requests each user has under way, on average over the last seconds. Periodic sampling costs requests nothing, and a request that
 * takes a hundred times as long is seen a hundred times as often (Little 1961).
 */
export class UserLoads {
  readonly #seen = new Map<SessionFamily, number>();
  /** Number of samples in `#seen`, with the same decay. */
  #looks = 0;
  #stopLooks: (() => void) | null = null;

  /** Starts sampling `running`; null stops it. */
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
    return loads.sort((a, b) => b.load - a.load).slice(0, reportedMax);
  }
}

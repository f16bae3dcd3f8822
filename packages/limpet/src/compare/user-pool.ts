import { DrillClient } from '../drill/client.ts';
import type { DrillCounters } from '../drill/counters.ts';
import { Outages } from '../drill/outages.ts';
import { SessionRegistry } from '../drill/session-registry.ts';
import { PhaseCounters } from './counters.ts';
import type { RunningSetup } from './setup.ts';
import { AnonymousUser, SessionUser, type SimulatedUser, type UserContext } from './user.ts';

export interface UserPoolPlan {
  readonly sessions: number;
  /** Each sends its next request when the last one is answered. */
  readonly connections: number;
  readonly dataMs: number;
  readonly paths: readonly string[];
}

/** Pause after a failed request. */
const afterFailureMs = 50;
/** A sign-in, and two pages. */
const roundsFirst = 3;
/** Limits the warm-up, which might never finish if most requests fail. The measurement then shows the failures. */
const settledMs = 20_000;
const lookMs = 20;
/** The timeouts are long so that no session expires during the comparison. */
const lives = { idleMs: 1_800_000, absoluteMs: 43_200_000, deadlineMs: 10_000 };

/** A closed loop of users over a few connections, counted by phases. */
export class UserPool {
  readonly #client: DrillClient;
  readonly #field: UserContext & { count: PhaseCounters };
  /** One for each connection: the users that it serves in turn. */
  readonly #lanes: readonly (readonly SimulatedUser[])[];
  /** How often each lane has served all of its users. */
  readonly #rounds: number[];
  #loops: readonly Promise<void>[] = [];
  #ending: Promise<void> | null = null;

  constructor({ url, endpoint }: RunningSetup, hasSessions: boolean, plan: UserPoolPlan) {
    const { sessions, connections, dataMs, paths } = plan;
    this.#client = new DrillClient(url, connections);
    const field = {
      ...{ client: this.#client, endpoint, dataMs, paths, count: new PhaseCounters() },
      ...{ outages: new Outages(), registry: new SessionRegistry(sessions, lives) },
      get counters(): DrillCounters {
        return this.count.counters;
      },
    };
    this.#field = field;
    const users = Array.from({ length: sessions }, (_, at) =>
      hasSessions ? new SessionUser(field, at) : new AnonymousUser(field, at),
    );
    const width = Math.min(connections, sessions);
    this.#lanes = Array.from({ length: width }, (_, lane) => users.filter((_, at) => at % width === lane));
    this.#rounds = this.#lanes.map(() => 0);
  }

  /** Counters of the current phase. */
  get count(): PhaseCounters {
    return this.#field.count;
  }

  start(): void {
    this.#loops = this.#lanes.map(async (lane, at) => {
      for (let turn = 0; this.#ending === null; turn += 1) {
        this.#rounds[at] = Math.floor(turn / lane.length);
        if (!(await lane[turn % lane.length]?.click()))
          await new Promise((resolve) => setTimeout(resolve, afterFailureMs));
      }
    });
  }

  /** Resolves once every user has signed in and cached a page's data in the session. */
  async settled(): Promise<void> {
    const endsAt = performance.now() + settledMs;
    while (this.#rounds.some((rounds) => rounds < roundsFirst) && performance.now() < endsAt)
      await new Promise((resolve) => setTimeout(resolve, lookMs));
  }

  /** Starts new counters. Requests in flight count in the phase in which they began. */
  nextPhase(): PhaseCounters {
    this.#field.count = new PhaseCounters();
    return this.#field.count;
  }

  /** Stops the load and reads every session once more, within the current phase. Further calls return the same promise. */
  end(): Promise<void> {
    this.#ending ??= this.#lookAtAll();
    return this.#ending;
  }

  async #lookAtAll(): Promise<void> {
    await Promise.all(this.#loops);
    const looks = this.#lanes.map(async (lane) => {
      for (const user of lane) await user.look();
    });
    await Promise.all(looks);
    this.#client.close();
  }
}

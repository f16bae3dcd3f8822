import { setTimeout as sleep } from 'node:timers/promises';

const pollMs = 20;

/** Resolves with true once the condition holds, or with false after `timeoutMs`. */
export async function waitUntil(
  condition: () => boolean | Promise<boolean>,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<boolean> {
  const endsAt = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() >= endsAt) return false;
    await sleep(pollMs);
  }
  return true;
}

/** The load of drill and compare: each connection serves its own users in turn, and waits for a response before its next request. */
export class ClosedLoop<User> {
  readonly users: readonly User[];
  readonly #connections: number;
  /** How often each connection has served all of its users. */
  readonly #rounds: number[];
  #loops: readonly Promise<void>[] = [];
  #isStopped = false;

  constructor(users: readonly User[], connections: number) {
    this.users = users;
    this.#connections = connections;
    this.#rounds = new Array(Math.min(connections, users.length)).fill(0);
  }

  /** How often every user has been served. */
  get rounds(): number {
    return Math.min(...this.#rounds);
  }

  /** `openConnection` is called once for each connection, and returns what that connection does in a user's turn. */
  start(openConnection: () => (user: User) => Promise<void>): void {
    this.#loops = this.#rounds.map(async (_, connection, rounds) => {
      const own = this.users.filter((_, at) => at % rounds.length === connection);
      const serve = openConnection();
      for (let turn = 0; !this.#isStopped; turn += 1) {
        rounds[connection] = Math.floor(turn / own.length);
        await serve(own[turn % own.length] as User);
      }
    });
  }

  /** Resolves when the running turns have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  /** Calls `action` for each item, with as many at once as there are connections. */
  async forEach<Item>(items: readonly Item[], action: (item: Item) => Promise<unknown>): Promise<void> {
    const queue = items.values();
    const work = async (): Promise<void> => {
      for (const item of queue) await action(item);
    };
    await Promise.all(Array.from({ length: this.#connections }, work));
  }
}

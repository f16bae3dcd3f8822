import { Client, type TestResponse } from '../client.ts';
import { spanOf } from '../wait-until.ts';
import { type CheckTotals, CounterCheck, totalsOf } from './checker.ts';

/** One user of the counter app. Every response is checked. */
export interface User {
  readonly client: Client;
  readonly check: CounterCheck;
}

const orNull = (response: Promise<TestResponse>): Promise<TestResponse | null> => response.catch(() => null);

/** Makes `count` sessions, a few at a time; each has written once. */
export async function createUsers(
  url: string,
  count: number,
  clientOf: () => Client = () => new Client(url),
): Promise<readonly User[]> {
  const users: User[] = [];
  const make = async (): Promise<void> => {
    const user = { client: clientOf(), check: new CounterCheck() };
    users.push(user);
    user.check.wrote(await user.client.post('/api/counter'));
    if (user.client.cookies.size === 0) throw new Error('the first write set no cookie');
  };
  for (let made = 0; made < count; made += 20)
    await Promise.all(Array.from({ length: Math.min(20, count - made) }, make));
  return users;
}

/** Increments the counter, reads it back, and checks both responses. */
export async function writeOnce({ client, check }: User): Promise<void> {
  check.wrote(await orNull(client.post('/api/counter')));
}

export async function readOnce({ client, check }: User): Promise<void> {
  check.read(await orNull(client.get('/api/counter')));
}

export interface RunningLoad {
  /** The number of responses so far, with any status. */
  readonly requests: number;
  /** GETs of `/api/me` that were not 200. */
  readonly otherFailures: number;
  /** Stops the load, and resolves with the totals after every user has read the counter once more. */
  end(): Promise<CheckTotals>;
}

/**
 * A closed loop per user: write, read the counter, read another page, and so on. `perSecond`: the most requests of all users together. By
 * default several of them meet each failover, and the processors are left to the nodes that are being started.
 */
export function startLoad(users: readonly User[], perSecond = 400): RunningLoad {
  const pauseMs = (1_000 * users.length) / perSecond;
  let ended = false;
  let requests = 0;
  let otherFailures = 0;
  const loop = async (user: User, offset: number): Promise<void> => {
    if (pauseMs > 0) await spanOf((offset * pauseMs) / users.length);
    for (let turn = offset; !ended; turn += 1) {
      requests += 1;
      if (turn % 3 === 0) await writeOnce(user);
      else if (turn % 3 === 1) await readOnce(user);
      else {
        const response = await orNull(user.client.get('/api/me'));
        if (response?.status !== 200) otherFailures += 1;
      }
      if (pauseMs > 0) await spanOf(pauseMs);
    }
    await readOnce(user);
  };
  const loops = users.map(loop);
  return {
    get requests() {
      return requests;
    },
    get otherFailures() {
      return otherFailures;
    },
    async end() {
      ended = true;
      await Promise.all(loops);
      for (const { client } of users) client.close();
      return totalsOf(users.map(({ check }) => check));
    },
  };
}

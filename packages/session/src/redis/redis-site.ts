import { setTimeout as sleep } from 'node:timers/promises';
import { classifyError, isSetupFault, reasonOf } from '../repository/store-errors.ts';
import { fingerprintOf } from './redis-apps.ts';
import type { ConnectRedis, RedisArgument, RedisConnection } from './redis-contract.ts';
import { script } from './redis-scripts.ts';

/** How long entries stay in the stream. A reader that is further behind misses some. */
const keptMs = 5_000;
/** The longest wait of one read in Redis, and the pause between reads that cannot wait there. */
const [blockMs, pollMs] = [1_000, 25];
/** A command without a reply counts as failed after this long. */
const replyMs = 3_000;
/** How long a claim is tried, which covers a usual failover. */
const claimMs = 15_000;
const entriesPerRead = 200;

const holdArguments = { machine: 'text', lifeMs: 'text' } as const;

/** Gives `key` to `machine` for `lifeMs`, with only such commands as sessions need. */
const hold = `
local time = call('TIME')
local function hold(key)
  call('HSET', key, 'machine', machine)
  call('PEXPIREAT', key, string.format('%d', time[1] * 1000 + math.floor(time[2] / 1000) + lifeMs))
end`;

/** KEYS: one for each session key, so that machines exclude each other while those are replaced. */
const claimScript = script(
  holdArguments,
  `${hold}
for _, key in ipairs(KEYS) do
  if (call('HGET', key, 'machine') or machine) ~= machine then return 0 end
end
for _, key in ipairs(KEYS) do hold(key) end
return 1`,
);

/** Returns the machine that ran it last. */
const visitScript = script(
  holdArguments,
  `${hold}
local last = call('HGET', KEYS[1], 'machine')
hold(KEYS[1])
return last`,
);

export interface SiteOptions {
  /** The same in all processes of this cluster, and in no other. */
  readonly machine: string;
  /** The session keys, the signing one first. Machines without a common key run different apps. */
  readonly keys: readonly Uint8Array[];
}

type Entry = readonly [id: Buffer, fields: readonly Buffer[]];

/**
 * What the machines of one app share in Redis beside sessions: a stream of messages, and claims of jobs. Unlike pub/sub, a stream belongs
 * to a database and a key prefix, follows a failover as sessions do, and has what was sent during a reconnect.
 */
export class RedisSite {
  readonly #connect: ConnectRedis;
  readonly #prefix: string;
  readonly #stream: string;
  readonly #machine: string;
  readonly #apps: readonly string[];
  /** False for the operator's own client, of which there may be only one. */
  readonly #mayBlock: boolean;
  readonly #redis: Promise<RedisConnection>;
  /** The id of the entry that was read last. */
  #position: string | null = null;

  constructor(connect: ConnectRedis, prefix: string, mayBlock: boolean, { machine, keys }: SiteOptions) {
    this.#connect = connect;
    this.#prefix = prefix;
    this.#stream = `${prefix}messages`;
    this.#machine = machine;
    this.#apps = keys.map(fingerprintOf);
    this.#mayBlock = mayBlock;
    this.#redis = this.#open();
  }

  /** Whether this machine has the job, which it then keeps for `holdMs`. */
  async claim(job: string, holdMs: number): Promise<boolean> {
    // The braces put all keys into one slot of a Cluster.
    const keys = this.#apps.map((app) => `${this.#prefix}job:{:${encodeURIComponent(job)}}${app}`);
    // A machine may claim its own job again, so the script may run twice.
    return (await retry(() => this.#run(claimScript, keys, holdMs), claimMs)) === 1;
  }

  /** Whether another machine of this app has called it since this one did, and within `withinMs`. */
  async visit(withinMs: number): Promise<boolean> {
    const last = await this.#run(visitScript, [`${this.#prefix}machine:${this.#apps[0]}`], withinMs);
    return last !== null && String(last) !== this.#machine;
  }

  /** Sends to the other machines. Reading begins after the first of these. */
  async append(bytes: Buffer): Promise<void> {
    const [redis, key, before] = [await this.#redis, this.#stream, this.#position];
    const oldest = String(Math.max(0, timeOf(before ?? '0') - keptMs));
    const fields = ['app', this.#apps[0] ?? '', 'machine', this.#machine, 'bytes', bytes];
    const id = String(await send(redis, key, ['XADD', key, 'MINID', '~', oldest, '*', ...fields]));
    send(redis, key, ['PEXPIREAT', key, String(timeOf(id) + 12 * keptMs)]).catch(() => {});
    // A new master may lack the last entries, and have an earlier clock.
    if (before === null || timeOf(id) < timeOf(before)) this.#position = id;
  }

  /** Calls `listener` with what other machines append, in order, for as long as the process lives. */
  async read(listener: (bytes: Buffer) => void, failed: (error: unknown) => void): Promise<never> {
    const redis = await (this.#mayBlock ? this.#open() : this.#redis);
    const wait = this.#mayBlock ? ['BLOCK', String(blockMs)] : [];
    for (;;) {
      const from = this.#position;
      try {
        const words = ['XREAD', 'COUNT', String(entriesPerRead), ...wait, 'STREAMS', this.#stream, from ?? ''];
        const entries = from === null ? [] : entriesOf(await send(redis, this.#stream, words));
        if (this.#position !== from) continue;
        for (const [id, [, app, , machine, , bytes]] of entries) {
          this.#position = String(id);
          if (bytes && String(machine) !== this.#machine && this.#apps.includes(String(app))) listener(bytes);
        }
        if (from === null || (!this.#mayBlock && entries.length === 0)) await sleep(pollMs, null, { ref: false });
      } catch (error) {
        failed(error);
        await sleep(10 * pollMs, null, { ref: false });
      }
    }
  }

  async #run(holdScript: typeof claimScript, keys: readonly string[], lifeMs: number): Promise<unknown> {
    const call = holdScript({ machine: this.#machine, lifeMs: String(Math.ceil(lifeMs)) });
    const words = ['EVAL', call.text, String(keys.length), ...keys, ...call.words];
    return send(await this.#redis, keys[0] ?? '', words).catch((error) =>
      Promise.reject(classifyError(error, this.#prefix)),
    );
  }

  /** The sessions' connection reports the state of Redis, so these do not. */
  async #open(): Promise<RedisConnection> {
    const ignore = (): void => {};
    const invalidations = { changed: ignore, lost: ignore, flushed: ignore, refused: ignore };
    const redis = this.#connect({ trouble: ignore, notice: ignore, invalidations });
    // A ping replaces a silent connection, and keeps an idle one open. Behind a read it waits for `blockMs`.
    setInterval(() => void redis.ping().catch(ignore), replyMs).unref();
    // Clients of Sentinels and Clusters refuse commands while they connect.
    await retry(() => send(redis, this.#stream, ['EXISTS', this.#stream]), replyMs).catch(ignore);
    return redis;
  }
}

const timeOf = (id: string): number => Number.parseInt(id, 10);

/** The reply is `[[key, entries]]` in RESP2, and `[key, entries]` or an object in RESP3. */
function entriesOf(reply: unknown): readonly Entry[] {
  const last: unknown[] = Object.values<unknown[]>(Object(reply)).at(-1) ?? [];
  return (Buffer.isBuffer(last[0]) ? last[1] : last) as readonly Entry[];
}

async function retry(attempt: () => Promise<unknown>, forMs: number): Promise<unknown> {
  for (const endsAtMs = performance.now() + forMs; ; await sleep(4 * pollMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endsAtMs || isSetupFault(reasonOf(error))) throw error;
    }
  }
}

function send(redis: RedisConnection, key: string, words: RedisArgument[]): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const late = (): void => reject(new Error(`no reply within ${replyMs / 1000} s`));
    // `setImmediate` lets a reply that arrived while the event loop was blocked be read first.
    const timer = setTimeout(() => setImmediate(late), replyMs).unref();
    const failed = (error: unknown): void => {
      if (String(error).includes('READONLY')) redis.reconnect?.();
      reject(error);
    };
    redis
      .send(key, false, words)
      .then(resolve, failed)
      .finally(() => clearTimeout(timer));
  });
}

import { createHash } from 'node:crypto';
import { deserialize } from 'node:v8';
import { LimpetError, type RepositoryHost, type SessionId } from '@limpet/core';
import { serialize } from '../codec/codec.ts';
import type {
  RecordedUse,
  ReplacedSession,
  RepositoryClient,
  StoredVersion,
  VersionWrite,
} from '../repository/contract.ts';
import { classifyError } from '../repository/store-errors.ts';
import { countsFor, isOfLiving } from '../repository/stored-record.ts';
import { MemcachedConnection, type MemcachedReply } from './memcached-connection.ts';

/** The most compare-and-swap attempts while other processes write the same session. */
const triesMax = 20;
/** memcached reads an expiry up to this as relative seconds, and a larger one as a Unix time. */
const relativeSecondsMax = 30 * 86_400;
/** That Unix time has 32 bits with a sign, and an item with a later one would expire at once. */
const unixSecondsMax = 2 ** 31 - 1;
/** memcached's clock has whole seconds, and an item must not expire before its session. */
const spareMs = 2_000;

interface Item {
  readonly stored: StoredVersion;
  readonly unique: string;
}

/**
 * Stores each session as one memcached item, which is replaced by compare-and-swap (`cas`). Sessions are spread over the servers by
 * rendezvous hashing.
 */
export class MemcachedRepository implements RepositoryClient {
  readonly isTracking = false;
  readonly leaseMs = 0;
  readonly usedEveryMs: number;
  readonly #prefix: string;
  readonly #trouble: (why: string) => void;
  readonly #servers: readonly { readonly name: string; readonly connection: MemcachedConnection }[];

  /** `usedEveryMs`: how often a session's expiry is refreshed, which rewrites the whole item. */
  constructor(hosts: readonly RepositoryHost[], prefix: string, usedEveryMs: number, trouble: (why: string) => void) {
    this.usedEveryMs = usedEveryMs;
    this.#prefix = prefix;
    this.#trouble = trouble;
    this.#servers = hosts.map((host) => ({
      name: `${host.host}:${host.port}`,
      connection: new MemcachedConnection(host, trouble),
    }));
  }

  nameOf(id: SessionId): string {
    return this.#prefix + createHash('sha256').update(id).digest('base64url');
  }

  async load(id: SessionId): Promise<StoredVersion | null> {
    return (await this.#get(this.nameOf(id)))?.stored ?? null;
  }

  async write(id: SessionId, write: VersionWrite): Promise<'done' | 'conflict' | 'too-large'> {
    const key = this.nameOf(id);
    const made = await this.#change(key, write.endsAt, (there) => {
      if (there?.mark === write.mark) return 'done';
      if ((there?.mark ?? null) !== write.from) return 'conflict';
      const fields = new Map(there?.fields);
      if (write.isWhole) for (const field of fields.keys()) if (isOfLiving(field)) fields.delete(field);
      for (const field of write.remove) fields.delete(field);
      for (const [field, value] of write.set) fields.set(field, value);
      return { mark: write.mark, fields, touchedAt: write.touchedAt };
    });
    // Two items need two writes. A crash between them is harmless, because the client has not received the new id yet.
    if (made === 'done' && write.replaces !== null) await this.#writeTombstone(write.replaces);
    return made;
  }

  async extend(id: SessionId, use: RecordedUse): Promise<string | null> {
    const { endsAt, set, touchedAt } = use;
    let mark: string | null = null;
    await this.#change(this.nameOf(id), endsAt, (there) => {
      mark = there?.mark ?? null;
      if (there === null || !countsFor(use, there.fields)) return 'done';
      return { ...there, fields: new Map([...there.fields, ...set]), touchedAt };
    });
    return mark;
  }

  async ping(): Promise<unknown> {
    return Promise.any(this.#servers.map(({ connection }) => connection.ping()));
  }

  // biome-ignore lint/correctness/useYield: memcached cannot list sessions, so the method only throws.
  async *endAll(): AsyncGenerator<string> {
    const what = 'memcached cannot list its sessions, so Limpet cannot search them';
    throw new LimpetError('LIMPET_STORE_CANNOT', { what });
  }

  async close(): Promise<void> {
    for (const { connection } of this.#servers) connection.close();
  }

  /** Replaces the item with the result of `make`. If that is a string, it is returned and nothing is written. */
  async #change(
    key: string,
    endsAt: number,
    make: (there: StoredVersion | null) => StoredVersion | 'done' | 'conflict',
  ): Promise<'done' | 'conflict' | 'too-large'> {
    for (let tries = 0; tries < triesMax; tries += 1) {
      const item = await this.#get(key);
      const next = make(item?.stored ?? null);
      if (typeof next === 'string') return next;
      const { line } = await this.#put(item === null ? 'add' : 'cas', key, endsAt, next, item?.unique);
      if (line === 'STORED') return 'done';
      if (line.includes('too large')) return 'too-large';
      if (!['EXISTS', 'NOT_FOUND', 'NOT_STORED'].includes(line)) throw this.#report(line);
    }
    return 'conflict';
  }

  /** Not with `set`: when that runs out of memory, memcached deletes the item. */
  async #writeTombstone({ id, mark, set, endsAt }: ReplacedSession): Promise<void> {
    const made = await this.#change(this.nameOf(id), endsAt, () => ({ mark, fields: set }));
    if (made !== 'done') throw new Error(made);
  }

  #report(line: string): Error {
    const error = classifyError(line);
    this.#trouble(error.message);
    return error;
  }

  async #get(key: string): Promise<Item | null> {
    const { line, value, unique } = await this.#serverOf(key).ask(`gets ${key}`);
    if (line !== 'END') throw this.#report(line);
    if (value === null) return null;
    const [mark, touchedAt, flat] = deserialize(value) as [string, number | undefined, (string | Uint8Array)[]];
    const fields = new Map<string, Uint8Array>();
    for (let at = 0; at + 1 < flat.length; at += 2)
      fields.set(String(flat[at]), new Uint8Array(flat[at + 1] as Uint8Array));
    return { stored: { mark, fields, touchedAt }, unique };
  }

  #put(
    verb: string,
    key: string,
    endsAt: number,
    { mark, touchedAt, fields }: StoredVersion,
    unique = '',
  ): Promise<MemcachedReply> {
    const data = serialize([mark, touchedAt, [...fields].flat()]);
    const lifeMs = Math.max(0, endsAt - Date.now()) + spareMs;
    const seconds = Math.ceil(lifeMs / 1_000);
    const unixSeconds = Math.min(Math.ceil((Date.now() + lifeMs) / 1_000), unixSecondsMax);
    const until = seconds > relativeSecondsMax ? unixSeconds : seconds;
    return this.#serverOf(key).ask(`${verb} ${key} 0 ${until} ${data.length}${unique && ` ${unique}`}`, data);
  }

  /** Rendezvous hashing: adding or removing a server moves only that server's share. */
  #serverOf(key: string): MemcachedConnection {
    let [best, highest] = [this.#servers[0], ''];
    for (const server of this.#servers.length > 1 ? this.#servers : []) {
      const score = createHash('sha256').update(`${server.name} ${key}`).digest('hex');
      if (score > highest) [best, highest] = [server, score];
    }
    if (best === undefined) throw new Error('broken invariant: a repository has a server');
    return best.connection;
  }
}

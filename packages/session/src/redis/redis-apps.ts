import { createHmac } from 'node:crypto';

/** Reads and writes the hash `limpet:apps`. An empty value deletes its field. */
export interface AppTable {
  read(): Promise<ReadonlyMap<string, string>>;
  write(fields: readonly (readonly [field: string, value: string])[]): Promise<unknown>;
  /** Milliseconds since the epoch, by the clock of Redis. */
  now(): Promise<number>;
}

/** The field of a session that has the fingerprint of its app's signing key. */
export const appField = 'app';

/** Names a session key without revealing it. */
export const fingerprintOf = (key: Uint8Array): string =>
  createHmac('sha256', key).update('limpet app').digest('hex').slice(0, 16);

/** A cluster that has not announced itself for this long counts as stopped. */
const runningMs = 30_000;
/** A key that no cluster has had for this long is forgotten. */
export const appKeptMs = 400 * 86_400_000;

/*
 * The hash has two kinds of fields:
 *
 * - A key's field is its fingerprint, and its value is `<app> <time> <signs or verifies>`.
 * - A note's field is `<name>:<app>`. Its value must have no space, because earlier releases take such a value for that of a key.
 */

interface KeyEntry {
  readonly fingerprint: string;
  /** An app is named after the fingerprint of one of its first keys. */
  readonly app: string;
  /** When a cluster last had the key, in milliseconds since the epoch. */
  readonly at: number;
  /** Whether that cluster signed with it. */
  readonly signs: boolean;
}

const noteField = (name: string, app: string): string => `${name}:${app}`;
const isNoteField = (field: string): boolean => field.includes(':');

/** The note with the time of the last `markEnding`. */
const endedNote = 'ended';

const formatKey = ({ fingerprint, app, at, signs }: KeyEntry): readonly [field: string, value: string] => [
  fingerprint,
  `${app} ${at} ${signs ? 'signs' : 'verifies'}`,
];

function parseKey([fingerprint, value]: readonly [string, string]): KeyEntry {
  const [app = '', at, use] = value.split(' ');
  return { fingerprint, app, at: Number(at), signs: use === 'signs' };
}

/**
 * Tells apart the apps that share a Redis and a prefix, by their session keys. A key that is added beside a known one joins its app, so
 * an app outlives each of its keys.
 */
export class RedisApps {
  /** The fingerprint of the signing key. */
  readonly own: string;
  readonly #fingerprints: readonly string[];
  readonly #table: AppTable;

  constructor(keys: readonly Uint8Array[], table: AppTable) {
    this.#fingerprints = keys.map(fingerprintOf);
    this.own = this.#fingerprints[0] ?? '';
    this.#table = table;
  }

  /** Enters this cluster's keys. Returns whether a running cluster signs with a key that this one lacks. */
  async announce(): Promise<boolean> {
    const { app, keys, now } = await this.#read();
    await this.#table.write([
      ...keys.filter(({ at }) => now - at > appKeptMs).map(({ fingerprint }) => [fingerprint, ''] as const),
      ...this.#fingerprints.map((fingerprint) =>
        formatKey({ fingerprint, app, at: now, signs: fingerprint === this.own }),
      ),
    ]);
    return keys.some((key) => key.signs && now - key.at < runningMs && !this.#fingerprints.includes(key.fingerprint));
  }

  /** Returns a test of a session's `appField`. Earlier releases wrote none, and such a session may be any app's. */
  async owns(): Promise<(fingerprint: string | undefined) => boolean> {
    const { app, keys } = await this.#read();
    const own = new Set([...this.#fingerprints, ...keys.flatMap((key) => (key.app === app ? [key.fingerprint] : []))]);
    return (fingerprint) => fingerprint === undefined || own.has(fingerprint);
  }

  /** Records that this app searches for sessions to end. */
  async markEnding(): Promise<void> {
    const { app, now } = await this.#read();
    await this.#table.write([[noteField(endedNote, app), String(now)]]);
  }

  /** The time since the last `markEnding` of any process of this app; infinite if Redis knows of none. */
  async sinceEndingMs(): Promise<number> {
    const { app, fields, now } = await this.#read();
    return now - Number(fields.get(noteField(endedNote, app)) ?? Number.NEGATIVE_INFINITY);
  }

  /** A value that all machines of this app share. */
  async readNote(name: string): Promise<string | undefined> {
    const { app, fields } = await this.#read();
    return fields.get(noteField(name, app));
  }

  /** An empty value deletes the note. A value has no spaces. */
  async writeNote(name: string, value: string): Promise<void> {
    const { app } = await this.#read();
    await this.#table.write([[noteField(name, app), value]]);
  }

  async #read() {
    const [fields, now] = await Promise.all([this.#table.read(), this.#table.now()]);
    const keys = [...fields].filter(([field]) => !isNoteField(field)).map(parseKey);
    const known = keys.filter(({ fingerprint }) => this.#fingerprints.includes(fingerprint)).map(({ app }) => app);
    const [app = ''] = (known.length > 0 ? known : [...this.#fingerprints]).sort();
    return { app, keys, fields, now };
  }
}

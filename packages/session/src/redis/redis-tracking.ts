import { classifyError, Rejection } from '../repository/store-errors.ts';

/** Sends a command to one server. A map is returned as a flat list. */
export type SendToServer = (words: string[]) => Promise<unknown>;

/** Why the invalidation messages of a server cannot be relied on. */
export interface TrackingFault {
  readonly why: string;
  /** It also sends messages for keys that no other client has changed. */
  readonly isSpurious: boolean;
}

/** Redis' default for tracking-table-max-keys, assumed where CONFIG GET is not allowed. */
const tableKeysDefault = 1_000_000;
/** Leaves room for the keys that are added between two checks. */
const tableShareMax = 0.9;

/** The value of `name` in a reply to HELLO or CONFIG GET. */
export function fieldOf(reply: unknown, name: string): string | undefined {
  const flat = Array.isArray(reply) ? reply.map(String) : [];
  return flat.find((_, at) => at % 2 === 1 && flat[at - 1] === name);
}

/** Earlier versions ignore NOLOOP in scripts (redis/redis#11052), so each write would evict its own session from memory. */
export function hasNoLoopInScripts(version: string): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major === 6) return minor === 2 && patch >= 8;
  return major === 7 ? minor > 0 || patch >= 5 : major > 7;
}

/** The settings of a server that rarely change. */
export interface RedisSettings {
  readonly version: string;
  /** 0: no limit. */
  readonly tableKeysMax: number;
}

export async function readSettings(send: SendToServer): Promise<RedisSettings> {
  const limit = 'tracking-table-max-keys';
  const [config, hello] = await Promise.all([send(['CONFIG', 'GET', limit]).catch(() => null), send(['HELLO', '3'])]);
  return { version: fieldOf(hello, 'version') ?? '', tableKeysMax: Number(fieldOf(config, limit) ?? tableKeysDefault) };
}

/**
 * Null if the server reports every change. With a full tracking table it does not: it evicts keys before a command, and NOLOOP
 * suppresses that message for the client that sent the command.
 */
export async function findTrackingFault(send: SendToServer, settings: RedisSettings): Promise<TrackingFault | null> {
  const { version, tableKeysMax } = settings;
  if (!hasNoLoopInScripts(version))
    return { why: `it needs Redis 6.2.8, 7.0.5 or later, not ${version}`, isSpurious: true };
  if (tableKeysMax === 0) return null;
  try {
    const keys = /^tracking_total_keys:(\d+)/m.exec(String(await send(['INFO', 'stats'])))?.[1];
    if (keys === undefined) return { why: 'INFO does not report tracking_total_keys', isSpurious: false };
    if (Number(keys) < tableKeysMax * tableShareMax) return null;
    return {
      why: `the tracking table is nearly full: raise tracking-table-max-keys (${tableKeysMax})`,
      isSpurious: true,
    };
  } catch (cause) {
    const error = classifyError(cause);
    if (error instanceof Rejection) return { why: error.message, isSpurious: false };
    throw error;
  }
}

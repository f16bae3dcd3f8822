import type { FormerStoreSessions } from '../repository/contract.ts';
import { Rejection } from '../repository/store-errors.ts';

/** Longer than a browser keeps any cookie. */
const closedMs = 400 * 24 * 3_600_000;

type Send = (key: string, isReadonly: boolean, words: string[]) => Promise<unknown>;

/** The sessions that connect-redis has left in this Redis: under `sess:`, or under the prefix of the URL. */
export function connectRedisSessions(send: Send, ownPrefix: string): FormerStoreSessions {
  const given = ownPrefix.replace(/limpet:$/, '');
  const prefixes = given === '' ? ['sess:'] : [`${given}sess:`, given, 'sess:'];
  const closedKey = (store: string): string => `${ownPrefix}cleared:${store}`;
  // A user that may not use these keys has no such sessions. Another program may have a key of another type there.
  const ask = (key: string, command: string, ...words: string[]): Promise<unknown> =>
    send(key, command === 'GET' || command === 'PTTL', [command, key, ...words]).catch((error: unknown) => {
      if (error instanceof Rejection || String(error).includes('WRONGTYPE')) return null;
      throw error;
    });
  return {
    async find(sid, stores) {
      for (const key of prefixes.map((prefix) => prefix + sid)) {
        const text = await ask(key, 'GET');
        if (text === null || text === undefined) continue;
        if ((await Promise.all(stores.map((store) => ask(closedKey(store), 'GET')))).some(Boolean)) return null;
        return { json: String(text), leftMs: Number(await ask(key, 'PTTL')), remove: () => ask(key, 'DEL') };
      }
      return null;
    },
    close: (store) => ask(closedKey(store), 'SET', '1', 'PX', String(closedMs)),
  };
}

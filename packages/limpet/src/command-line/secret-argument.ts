import { text as readAll } from 'node:stream/consumers';
import type { Invocation } from './command.ts';

/** Returns the first argument, or reads standard input if it is `-`. */
export async function readSecretArgument({ words: [word = ''] }: Pick<Invocation, 'words'>): Promise<string> {
  return word === '-' ? (await readAll(process.stdin)).trim() : word;
}

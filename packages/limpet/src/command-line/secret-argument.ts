import { text as readAll } from 'node:stream/consumers';
import type { Invocation } from './command.ts';

/** The first word, or what standard input says where it is `-`. */
export async function readSecretArgument({ words: [word = ''] }: Pick<Invocation, 'words'>): Promise<string> {
  return word === '-' ? (await readAll(process.stdin)).trim() : word;
}

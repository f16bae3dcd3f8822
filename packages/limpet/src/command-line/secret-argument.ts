import { text as readAll } from 'node:stream/consumers';
import type { Invocation } from './command.ts';

/** Returns the first argument, or reads standard input if it is `-`. */
export async function readSecretArgument({ words: [word = ''], screen }: Invocation): Promise<string> {
  // The progress line would erase what the user types.
  if (word === '-' && process.stdin.isTTY) screen.progress(null);
  return word === '-' ? (await readAll(process.stdin)).trim() : word;
}

import { Duplex } from 'node:stream';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** At twice as much, V8 already begins to collect the whole heap. */
const garbageBytesMax = 4 * 1024 * 1024;

type Collect = (options: { readonly type: 'minor' | 'major' }) => void;

let garbageBytes = 0;
let collect: Collect | null = null;

/**
 * Call for each chunk of a long body that Node has read into new memory. Such chunks hardly fill the young generation, so V8 would let them
 * pile up, and then collect the whole heap for them. A collection of the young generation frees them in a fraction of that time.
 */
export function countGarbage({ length }: Buffer): void {
  garbageBytes += length;
  if (garbageBytes < garbageBytesMax) return;
  garbageBytes = 0;
  collectGarbage('minor');
}

/** Collects the young generation, or the whole heap, at once. */
export function collectGarbage(type: 'minor' | 'major'): void {
  collect ??= exposeCollector();
  collect({ type });
}

const ignore = (): void => {};

/**
 * Call when a stream has closed. Node's writable streams survive every collection of the young generation, because V8 allocates their
 * `onwrite` function in the old one. Without this, all that their listeners refer to would wait for a full collection too.
 */
export function detachClosed(stream: Duplex): void {
  stream.emit = Duplex.prototype.emit;
  stream.push = Duplex.prototype.push;
  stream.removeAllListeners().on('error', ignore);
}

/** Only a new context gets the function. */
function exposeCollector(): Collect {
  setFlagsFromString('--expose-gc');
  return runInNewContext('gc');
}

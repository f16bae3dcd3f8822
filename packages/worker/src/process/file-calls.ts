import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

// The one hook into the functions of `node:fs` that take a path. Each is wrapped once, however many listeners it has.

type Callable = (...args: unknown[]) => unknown;

/** A call of a function in any of its three forms: synchronous, with a callback, or with a promise. */
export interface FileCall {
  /** A listener may replace them. */
  args: unknown[];
  /**
   * If a listener sets this, the function is not called, and the caller is told that it has succeeded. An asynchronous call still takes a turn
   * of the event loop, which a loop of such calls would otherwise block.
   */
  isSkipped: boolean;
}

/** Runs before the caller learns the result. `error` is null after a success. */
export type AfterFileCall = (error: unknown) => void;

/** Runs before the function. */
export type FileCallListener = (call: FileCall) => AfterFileCall | undefined;

const listenersByName = new Map<string, FileCallListener[]>();

/** `name`: of the form with a callback, such as `writeFile`. */
export function onFileCall(name: string, listener: FileCallListener): void {
  const listeners = listenersByName.getOrInsert(name, []);
  if (listeners.push(listener) > 1) return;
  const forms = [
    [fs, `${name}Sync`, callSync],
    [fs, name, callWithCallback],
    [fs.promises, name, callWithPromise],
  ] as const;
  for (const [owner, key, perform] of forms) {
    if (typeof Reflect.get(owner, key) !== 'function') continue;
    wrap(owner, key, (native, args) => {
      const call: FileCall = { args, isSkipped: false };
      const afters = listeners.flatMap((each) => each(call) ?? []);
      if (afters.length === 0 && !call.isSkipped) return native(call.args);
      return perform(native, call, (error) => {
        for (const after of afters) after(error);
      });
    });
  }
  syncBuiltinESMExports();
}

type NativeCall = (args: unknown[]) => unknown;

function callSync(native: NativeCall, { args, isSkipped }: FileCall, after: AfterFileCall): unknown {
  let result: unknown;
  try {
    result = isSkipped ? undefined : native(args);
  } catch (error) {
    after(error);
    throw error;
  }
  after(null);
  return result;
}

function callWithCallback(native: NativeCall, { args, isSkipped }: FileCall, after: AfterFileCall): unknown {
  const callback = args.at(-1);
  // Node refuses such a call before it touches the file.
  if (typeof callback !== 'function') return callSync(native, { args, isSkipped: false }, after);
  let isReported = false;
  const reported = function (this: unknown, ...results: unknown[]): unknown {
    isReported = true;
    after(results[0] ?? null);
    return Reflect.apply(callback, this, results);
  };
  try {
    return isSkipped ? void setImmediate(reported, null) : native([...args.slice(0, -1), reported]);
  } catch (error) {
    if (!isReported) after(error);
    throw error;
  }
}

async function callWithPromise(native: NativeCall, call: FileCall, after: AfterFileCall): Promise<unknown> {
  let result: unknown;
  try {
    result = await (call.isSkipped ? nextTurn() : native(call.args));
  } catch (error) {
    after(error);
    throw error;
  }
  after(null);
  return result;
}

/** Replaces a function of `module`. `through` gets each call, and a function that passes it on. */
export function wrap(module: object, name: string, through: (call: NativeCall, args: unknown[]) => unknown): void {
  const native = Reflect.get(module, name) as Callable;
  const wrapped = function (this: unknown, ...args: unknown[]): unknown {
    return through((given) => Reflect.apply(native, this, given), args);
  };
  Object.defineProperties(wrapped, Object.getOwnPropertyDescriptors(native));
  Reflect.set(module, name, wrapped);
}

const { O_WRONLY, O_RDWR, O_CREAT, O_TRUNC } = fs.constants;

/** What the flags of `open` allow. */
export function modeOf(flags: unknown): 'read' | 'write' | 'both' {
  if (typeof flags === 'string' && flags.includes('+')) return 'both';
  if (typeof flags === 'string') return flags.includes('r') ? 'read' : 'write';
  if (typeof flags !== 'number' || (flags & (O_WRONLY | O_RDWR | O_CREAT | O_TRUNC)) === 0) return 'read';
  return (flags & O_WRONLY) === 0 ? 'both' : 'write';
}

/** The absolute path that an argument names. Null for a descriptor, and for what Node is going to refuse. */
export function toPath(file: unknown): string | null {
  try {
    if (file instanceof URL) return fileURLToPath(file);
    if (file instanceof Uint8Array) return resolve(Buffer.from(file).toString());
    return typeof file === 'string' ? resolve(file) : null;
  } catch {
    return null;
  }
}

import childProcess from 'node:child_process';
import { Socket as DatagramSocket } from 'node:dgram';
import fs from 'node:fs';
import { Server, Socket } from 'node:net';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import threads from 'node:worker_threads';
import { wrap } from '../process/overwritten-files.ts';
import type { EndTrial } from './guard-files.ts';

// What a trial does about all that an app can change apart from `node:fs`.

type Callable = (...args: unknown[]) => unknown;

/** A larger SQLite database is not copied for a trial. */
const databaseBytesMax = 256 * 2 ** 20;

const { copyFileSync, statSync } = fs;

/** No connection is made and none is accepted. The code that follows in the same turn still runs, as it loads the rest of most apps. */
export function guardSockets(end: EndTrial): void {
  const endSoon = (reached: string): void => void setTimeout(end, 0, reached);
  Socket.prototype.connect = function connect(this: Socket): Socket {
    endSoon('opened a connection');
    return Object.assign(this, { connecting: true });
  };
  const { listen } = Server.prototype;
  Server.prototype.listen = function listenAside(this: Server, ...args: unknown[]): Server {
    const callback = args.findLast((one) => typeof one === 'function');
    // The app's listeners for `listening` belong to its start, and may ask for the address.
    this.once('listening', () => endSoon('listened'));
    this.maxConnections = -1;
    return Reflect.apply(listen, this, [0, '127.0.0.1', callback]);
  } as Server['listen'];
  for (const name of ['bind', 'connect', 'send', 'addMembership', 'addSourceSpecificMembership'])
    wrap(DatagramSocket.prototype, name, () => end('used a UDP socket'));
}

/** Other processes and threads would run without the guards. esbuild is let through, because it compiles the app for tsx. */
export function guardProcesses(end: EndTrial): void {
  const check = (program: unknown): void => {
    if (!/\/node_modules\/@?esbuild\//.test(String(program))) end('started another process or a thread');
  };
  for (const name of ['spawnSync', 'execSync', 'execFileSync'])
    wrap(childProcess, name, (call, args) => {
      check(args[0]);
      return call(args);
    });
  wrap(childProcess.ChildProcess.prototype, 'spawn', (call, args) => {
    check(Object(args[0]).file);
    return call(args);
  });
  const Worker = beforeCalls(threads.Worker, (args) => {
    check(args[0]);
    return args;
  });
  Object.assign(threads, { Worker });
  wrap(process, 'kill', (call, args) => (args[0] === process.pid ? call(args) : end('looked for another process')));
}

/** Native code cannot be guarded, so the first call of an addon ends the trial. Only SQLite goes on, with a copy of its database. */
export function guardAddons(scratch: string, end: EndTrial): void {
  const copies = new Map<string, string>();
  const withCopy = ([given, ...rest]: unknown[]): unknown[] => {
    const file = given instanceof URL ? fileURLToPath(given) : String(given);
    if (file === '' || file === ':memory:') return [given, ...rest];
    const bytesOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
    if (file.startsWith('file:') || bytesOf(file) > databaseBytesMax) end(`opened the database ${file}`);
    const copy = copies.get(file) ?? join(scratch, `database-${copies.size}`);
    for (const suffix of copies.has(file) ? [] : ['', '-wal'])
      if (bytesOf(file + suffix) > 0) copyFileSync(file + suffix, copy + suffix);
    copies.set(file, copy);
    return [copy, ...rest];
  };
  wrap(process, 'dlopen', (call, args) => {
    call(args);
    const [module, file] = args as [{ exports: unknown }, string];
    const guard = (value: unknown, name: string): unknown => {
      if (typeof value !== 'function') return value;
      if (!/sqlite3/.test(file)) return beforeCalls(value, () => end(`called the addon ${basename(file)}`));
      return name === 'Database' ? beforeCalls(value, withCopy) : value;
    };
    const { exports } = module;
    // An addon's own properties are often read-only.
    const entries = Object.getOwnPropertyNames(Object(exports)).map((name) => [
      name,
      guard(Object(exports)[name], name),
    ]);
    module.exports = typeof exports === 'object' ? Object.fromEntries(entries) : guard(exports, '');
  });
  const { emitWarning } = process;
  // Node warns that the module is experimental, although the app may not use it.
  Object.assign(process, { emitWarning: () => {} });
  const sqlite = process.getBuiltinModule?.('node:sqlite') as { DatabaseSync: object } | undefined;
  Object.assign(process, { emitWarning });
  if (sqlite !== undefined) sqlite.DatabaseSync = beforeCalls(sqlite.DatabaseSync, withCopy);
}

/** The function or class, with `change` applied to the arguments of each call. */
function beforeCalls(original: object, change: (args: unknown[]) => unknown[]): Callable {
  const proxy: Callable = new Proxy(original as Callable, {
    apply: (target, self, args) => Reflect.apply(target, self, change(args)),
    construct: (target, args, made) => Reflect.construct(target, change(args), made === proxy ? target : made),
  });
  return proxy;
}

import childProcess from 'node:child_process';
import { Socket as DatagramSocket } from 'node:dgram';
import { Server, Socket } from 'node:net';
import threads from 'node:worker_threads';
import { readListenArguments } from '../listen/listen-arguments.ts';
import { requestedAddress } from '../listen/requested-address.ts';
import { wrap } from '../process/file-calls.ts';
import { onModuleLoaded } from '../process/loaded-modules.ts';
import { endTrial } from './end-trial.ts';
import { isLoaderCache, isLoaderHelper } from './loaders.ts';

// What a trial does about all that an app can change apart from `node:fs`.

type Callable = (...args: unknown[]) => unknown;

const openedDatabase = 'opened a database';
/** What an app that listens on port 0 is told. */
const somePort = 49_152;

/** No connection is made and none is accepted. The code that follows in the same turn still runs, as it loads the rest of most apps. */
export function guardSockets(): void {
  const endSoon = (reached: string): void => void setTimeout(endTrial, 0, reached);
  Socket.prototype.connect = function connect(this: Socket, ...args: unknown[]): Socket {
    const [to] = args.flat();
    const path: unknown = typeof to === 'string' ? to : Object(to).path;
    if (typeof path !== 'string' || !isLoaderCache(path)) endSoon('opened a connection');
    return Object.assign(this, { connecting: true });
  };
  const { listen } = Server.prototype;
  Server.prototype.listen = function listenAside(this: Server, ...args: unknown[]): Server {
    const callback = args.findLast((one) => typeof one === 'function');
    // The app's listeners for `listening` belong to its start, and may ask for the address.
    this.once('listening', () => endSoon('listened'));
    this.maxConnections = -1;
    // Without a host, Node knows the address at once. An app may also compare it with the one that it has asked for.
    const asked = readListenArguments(args);
    const address =
      asked.kind === 'port' ? requestedAddress(asked.host, asked.port || somePort) : (Object(args[0]).path ?? args[0]);
    Object.defineProperties(this, {
      address: { configurable: true, writable: true, value: () => address },
      listening: { configurable: true, value: true },
    });
    this.once('close', () => Reflect.deleteProperty(this, 'listening'));
    return Reflect.apply(listen, this, [0, '127.0.0.1', callback]);
  } as Server['listen'];
  for (const name of ['bind', 'connect', 'send', 'addMembership', 'addSourceSpecificMembership'])
    wrap(DatagramSocket.prototype, name, () => endTrial('used a UDP socket'));
}

/** Other processes and threads would run without the guards. A loader's compiler is let through. */
export function guardProcesses(): void {
  const check = (program: unknown): void => {
    if (!isLoaderHelper(String(program))) endTrial('started another process or a thread');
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
  Object.assign(threads, { Worker: beforeCalls(threads.Worker, ([file]) => check(file)) });
  wrap(process, 'kill', (call, args) =>
    args[0] === process.pid ? call(args) : endTrial('looked for another process'),
  );
  // An app may also use esbuild for its pages, and that process writes the files itself.
  onModuleLoaded((module, file) => {
    if (!file.endsWith('/node_modules/esbuild/lib/main.js')) return;
    const guarded = guardExports(module.exports, (name, [options]) => {
      if (/^(?:build|context)/.test(name) && Object(options).write !== false) endTrial('built files with esbuild');
    });
    module.exports = Object.assign(Object(guarded), { default: guarded });
  });
}

/** Native code cannot be guarded, so the first call of an addon ends the trial. */
export function guardAddons(): void {
  wrap(process, 'dlopen', (call, args) => {
    call(args);
    const [module, file] = args as [{ exports: unknown }, string];
    if (isLoaderHelper(file)) return;
    const addon = file.split('/node_modules/').at(-1) ?? file;
    const reached = /sqlite|libsql/.test(addon) ? openedDatabase : `called the addon ${addon}`;
    module.exports = guardExports(module.exports, () => endTrial(reached));
  });
}

/** Node's own SQLite. A database in memory counts too, because a statement can name a file. */
export function guardDatabases(): void {
  // An app's flags may have turned the module off.
  const sqlite = process.getBuiltinModule('node:sqlite') as object | undefined;
  for (const [name, value] of Object.entries(sqlite ?? {}))
    if (typeof value === 'function')
      Object.assign(Object(sqlite), { [name]: beforeCalls(value, () => endTrial(openedDatabase)) });
  if ([...process.execArgv, process.env.NODE_OPTIONS].join(' ').includes('--localstorage-file'))
    Object.defineProperty(globalThis, 'localStorage', { get: () => endTrial(openedDatabase), enumerable: false });
}

/** A copy of a module's exports, whose own properties are often read-only, that calls `check` before each of its functions. */
function guardExports(exports: unknown, check: (name: string, args: unknown[]) => void): unknown {
  const guard = (name: string, value: unknown): unknown =>
    typeof value === 'function' ? beforeCalls(value, (args) => check(name, args)) : value;
  if (typeof exports !== 'object' || exports === null) return guard('', exports);
  const names = Object.getOwnPropertyNames(exports);
  return Object.fromEntries(names.map((name) => [name, guard(name, Reflect.get(exports, name))]));
}

/** The function or class, which calls `check` first. */
function beforeCalls(original: object, check: (args: unknown[]) => void): Callable {
  const proxy: Callable = new Proxy(original as Callable, {
    apply(target, self, args) {
      check(args);
      return Reflect.apply(target, self, args);
    },
    construct(target, args, made) {
      check(args);
      return Reflect.construct(target, args, made === proxy ? target : made);
    },
  });
  return proxy;
}

import childProcess from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { createRequire } from 'node:module';
import { Socket } from 'node:net';
import type { OverwrittenFiles } from '../process/overwritten-files.ts';
import { type DataQuery, hasDatabaseFile, type Presence, searchDataFiles, UsedFiles } from './data-files.ts';
import { observeCalls } from './loaded-packages.ts';
import { databaseClients } from './package-table.ts';

type AppFiles = Pick<OverwrittenFiles, 'hasWritten'>;

/** Native addons that only compute, or whose files `searchDataFiles` reads. Any other may reach a database unseen. */
const transparentAddon = /bcrypt|argon2|sharp|bufferutil|utf-8-validate|fsevents|rollup|swc|oxc|msgpackr|sqlite/i;

export interface StorageScope {
  /** The folders that have Limpet's own files and sockets. */
  readonly ownFolders: readonly string[];
  /** The connections that are open before the app runs are those of Limpet's store, and the app does not share them. */
  readonly ownsEarlyConnections: boolean;
}

/** What the app has done outside its process. No result depends on how fast anything has replied. */
export class StorageSigns {
  readonly #files: AppFiles;
  readonly #scope: StorageScope;
  readonly #used = new UsedFiles();
  readonly #sockets = new Set<Socket>();
  /** Connections, the bytes of closed ones, and calls of other programs. */
  #pastUses = 0;
  /** The app has connected to a server, or has loaded the client of a database. */
  #hasServer = false;
  /** It has a thread or a child process, whose work cannot be seen. */
  #hasHelper = false;

  constructor(files: AppFiles, scope: StorageScope) {
    this.#files = files;
    this.#scope = scope;
  }

  /** Call before the app runs. */
  watch(): void {
    this.#used.watch([...this.#scope.ownFolders, '/proc', '/sys']);
    // A module that `--require` has loaded may be connected already.
    this.#hasServer = !this.#scope.ownsEarlyConnections && process.getActiveResourcesInfo().includes('TCPSocketWrap');
    observeCalls(Socket, 'prototype.connect', (socket: Socket, args: unknown[]) => {
      this.#onConnect(socket, args.flat()[0]);
      return false;
    });
    const onHelper = (): boolean => {
      this.#hasHelper = true;
      this.#pastUses += 1;
      return false;
    };
    process.once('worker', onHelper);
    subscribe('child_process', onHelper);
    for (const name of ['spawnSync', 'execSync', 'execFileSync']) observeCalls(childProcess, name, onHelper);
  }

  onPackage(name: string): void {
    this.#hasServer ||= databaseClients.has(name);
  }

  get hasAny(): boolean {
    return this.#files.hasWritten || this.#hasServer || hasDatabaseFile();
  }

  get hasServer(): boolean {
    return this.#hasServer;
  }

  get hasWrittenFile(): boolean {
    return this.#files.hasWritten;
  }

  /** Call before a function of the app. The result tells afterwards whether the process has used a socket, a file or a program meanwhile. */
  beginCall(): () => boolean {
    const before = this.#uses;
    return () => this.#uses !== before;
  }

  /** Whether the app has this data outside its process, servers aside. It reads files, so call it seldom. */
  findLocally(query: DataQuery): Presence {
    const found = searchDataFiles(query, this.#used.paths, this.#scope.ownFolders);
    if (found !== 'absent') return found;
    const modules = Object.keys(createRequire(import.meta.url).cache);
    const hasAddon = modules.some((file) => file.endsWith('.node') && !transparentAddon.test(file));
    // An app may open its database for each query.
    const hasSqlite = [...modules, ...(Reflect.get(process, 'moduleLoadList') ?? [])].some(isSqlite);
    return this.#hasHelper || hasAddon || (hasSqlite && !hasDatabaseFile()) ? 'unknown' : 'absent';
  }

  get #uses(): number {
    let uses = this.#pastUses + this.#used.uses;
    for (const socket of this.#sockets) uses += bytesOf(socket);
    return uses;
  }

  #onConnect(socket: Socket, to: unknown): void {
    const path: unknown = typeof to === 'object' ? Object(to).path : to;
    if (typeof path === 'string' && this.#scope.ownFolders.some((folder) => path.startsWith(folder))) return;
    this.#hasServer = true;
    this.#pastUses += 1;
    if (this.#sockets.has(socket)) return;
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#pastUses += bytesOf(socket);
    });
  }
}

const bytesOf = ({ bytesRead, bytesWritten }: Socket): number => (bytesRead || 0) + (bytesWritten || 0);
const isSqlite = (module: string): boolean => /sqlite[^/]*\.node$|^NativeModule sqlite$/.test(module);

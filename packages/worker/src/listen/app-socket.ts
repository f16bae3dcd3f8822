import { chmodSync, renameSync, unlinkSync } from 'node:fs';
import { Server, type Socket } from 'node:net';
import { attempt, formatAddress } from '@limpet/core';
import { readOpenFilesMax } from '@limpet/system';
import { socketPath, workerSocketPath } from '@limpet/transport';
import type { WorkerIdentity } from '../control/identity.ts';

/** Saved before `patchListen` replaces it. */
export const nativeListen = Server.prototype.listen;

/** Node accepts one connection from each socket in a turn of its event loop. With this many, a crowd is accepted within a few turns. */
const socketsMax = 128;
/** The share of the limit of open files that they may take. */
const filesShare = 1 / 32;

/**
 * The path of the node's socket, and private paths on which servers listen until one is chosen. Publishing is a rename, so the file never
 * exists without a listener, and another server can replace it atomically. Closing a server unlinks only its private name, which is gone by
 * then.
 */
export class AppSocketPath {
  readonly #run: WorkerIdentity;
  readonly #base: string;
  #made = 0;

  constructor(run: WorkerIdentity) {
    this.#run = run;
    this.#base = formatAddress({ id: run.node, incarnation: run.incarnation });
  }

  get path(): string {
    return workerSocketPath(this.#run.sockets, this.#base);
  }

  /** The further sockets of the node, which the balancers use in turn with the first. */
  get furtherPaths(): readonly string[] {
    const length = Math.min(socketsMax, Math.ceil(filesShare * readOpenFilesMax())) - 1;
    return Array.from({ length }, (_, at) => workerSocketPath(this.#run.sockets, this.#base, at + 1));
  }

  /** No longer than the public path, so it also fits the length limit of socket paths. */
  makePrivate(): string {
    return socketPath(this.#run.sockets, `${this.#base}.l${(this.#made++).toString(36)}`);
  }

  publish(privatePath: string): void {
    chmodSync(privatePath, 0o600);
    renameSync(privatePath, this.path);
  }

  /** New connections fail; open ones continue. */
  shut(): void {
    for (const path of [this.path, ...this.furtherPaths]) attempt(() => unlinkSync(path), undefined);
  }
}

/** Gives a server a connection that another has accepted. Its `close` then waits for that connection, as for one of its own. */
export function passConnection(server: Server, socket: Socket): void {
  (server as Server & { _connections: number })._connections += 1;
  (socket as Socket & { _server: Server })._server = server;
  server.emit('connection', socket);
}

type ListenTarget = { readonly path: string } | { readonly port: 0; readonly host: '127.0.0.1' };

/** Listens with the unpatched `listen`. The caller has to handle `error`. */
export function beginServer(where: ListenTarget, accept: (socket: Socket) => void): Server {
  // As in http.Server, a half-closed peer still gets its response.
  const server = new Server({ allowHalfOpen: true, noDelay: true }, accept);
  Reflect.apply(nativeListen, server, [where]);
  return server.unref();
}

/** Resolves when it listens, and rejects with the socket's error. */
export function openServer(where: ListenTarget, accept: (socket: Socket) => void): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = beginServer(where, accept);
    // Later errors are failed accepts, for lack of file descriptors. They affect only those connections and are ignored.
    server.on('error', reject).once('listening', () => resolve(server));
  });
}

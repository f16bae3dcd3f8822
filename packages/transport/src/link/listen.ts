import { existsSync } from 'node:fs';
import { chmod, lstat, unlink } from 'node:fs/promises';
import { createServer, type Server, type Socket } from 'node:net';
import { LimpetError } from '@limpet/core';
import { tryConnect } from '@limpet/system';
import { checkSocketPath, type Link, type LinkHandlers, type SendOptions, SocketLink } from './link.ts';

/** The send options apply to each accepted link. */
export interface ListenOptions extends SendOptions {
  /** Whether the process may end while the socket and its links are open. Default false. */
  readonly unref?: boolean;
}

export interface LinkListener {
  /** Stops listening, removes the socket file, closes every link; resolves when all of them are gone. */
  close(): Promise<void>;
  /** Recreates the socket file if it was deleted. Existing links stay open. */
  renew(): Promise<void>;
}

/**
 * Listens on the Unix socket `path` (mode 0600; its folder should be 0700), replacing a stale socket file. `onLink` returns the handlers
 * for each new link. Rejects with LIMPET_SOCKET_IN_USE if another process listens there, and with LIMPET_SOCKET_PATH if the path is too
 * long.
 */
export async function listen<In, Out>(
  path: string,
  onLink: (link: Link<In, Out>) => LinkHandlers<In>,
  options: ListenOptions = {},
): Promise<LinkListener> {
  checkSocketPath(path);
  const links = new Set<Link<In, Out>>();
  const accept = (socket: Socket): void => {
    if (options.unref) socket.unref();
    const link = new SocketLink<In, Out>(socket, options);
    links.add(link);
    socket.once('close', () => links.delete(link));
    link.start(onLink(link));
    socket.on('data', (chunk: Buffer) => link.read(chunk));
  };
  let server = await open(path, accept, options);
  return {
    async renew() {
      if (existsSync(path)) return;
      // Close first: closing a server unlinks its path, and would remove the new file.
      server.close();
      server = await open(path, accept, options);
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        for (const link of links) link.close();
      }),
  };
}

async function open(path: string, accept: (socket: Socket) => void, { unref }: ListenOptions): Promise<Server> {
  const server = createServer(accept);
  // A failed accept (no descriptors left) loses that connection only, and its other end dials again.
  server.on('error', () => {});
  await bind(server, path);
  try {
    await chmod(path, 0o600);
  } catch (error) {
    server.close();
    throw error;
  }
  if (unref) server.unref();
  return server;
}

async function bind(server: Server, path: string): Promise<void> {
  try {
    await tryBind(server, path);
  } catch (error) {
    if (!isCode(error, 'EADDRINUSE')) throw error;
    await removeStale(path, error);
    await tryBind(server, path);
  }
}

function tryBind(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(path, () => {
      server.off('error', reject);
      resolve();
    });
  });
}

async function removeStale(path: string, inUse: unknown): Promise<void> {
  const file = await lstat(path).catch(() => null);
  if (file === null) return;
  // A regular file refuses connections just like a stale socket, so without this check it would be deleted.
  if (!file.isSocket()) throw inUse;
  if (await isAnswered(path)) throw new LimpetError('LIMPET_SOCKET_IN_USE', { path }, inUse);
  await unlink(path).catch((error: unknown) => {
    if (!isCode(error, 'ENOENT')) throw error;
  });
}

/** Whether a process listens on the socket. Only a refusal or a missing file means no; a full backlog (EAGAIN) means yes. */
const isAnswered = async (path: string): Promise<boolean> =>
  !['ECONNREFUSED', 'ENOENT'].includes(await tryConnect({ path }));

const isCode = (error: unknown, code: string): boolean =>
  error instanceof Error && 'code' in error && error.code === code;

import { subscribe } from 'node:diagnostics_channel';
import { readdirSync, readlinkSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { OverwrittenFiles } from '../process/overwritten-files.ts';
import { databaseClients } from './package-table.ts';

/** Signs that the app keeps data outside its process. */
export class StorageSigns {
  readonly #files: Pick<OverwrittenFiles, 'reads' | 'hasWritten'>;
  #hasServer = false;

  constructor(files: Pick<OverwrittenFiles, 'reads' | 'hasWritten'>) {
    this.#files = files;
  }

  /** Limpet's own links are Unix sockets, which have no port. */
  watchConnections(): void {
    subscribe('net.client.socket', (message) => {
      const { socket } = message as { readonly socket: Socket };
      if (this.#hasServer) return;
      socket.once('connect', () => {
        this.#hasServer ||= socket.remotePort !== undefined;
      });
    });
  }

  onPackage(name: string): void {
    this.#hasServer ||= databaseClients.has(name);
  }

  get hasAny(): boolean {
    return this.#files.hasWritten || this.#isConnected || hasDatabaseFile();
  }

  /** Call before a lookup of the app. The returned function tells afterwards whether its result can have come from outside the process. */
  beginLookup(): () => boolean {
    const { reads } = this.#files;
    let hasWaited = false;
    setImmediate(() => {
      hasWaited = true;
    });
    return () => this.#files.reads > reads || (hasWaited && this.#isConnected) || hasDatabaseFile();
  }

  /** Node 20 does not announce TLS connections. */
  get #isConnected(): boolean {
    this.#hasServer ||= process.getActiveResourcesInfo().includes('TCPSocketWrap');
    return this.#hasServer;
  }
}

/** SQLite and LevelDB open their files in native code, and the same packages also keep databases in memory. */
function hasDatabaseFile(): boolean {
  const isDatabase = (fd: string): boolean => {
    try {
      return /(?:[./](?:db3?|sqlite3?|mdb|LOCK)|-wal)$/.test(readlinkSync(`/proc/self/fd/${fd}`));
    } catch {
      return false;
    }
  };
  try {
    return readdirSync('/proc/self/fd').some(isDatabase);
  } catch {
    return false;
  }
}

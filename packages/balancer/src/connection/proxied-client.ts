import type { Duplex } from 'node:stream';

/** What a connection's PROXY header said, and how many bytes it had. */
export interface ProxiedClient {
  /** Null: the peer itself is the client. */
  readonly address: string | null;
  readonly port?: number;
  readonly bytes: number;
}

const introductions = new WeakMap<Duplex, ProxiedClient>();

/** Records what a PROXY header says. `bytesOf` subtracts its size. */
export const setProxiedClient = (connection: Duplex, client: ProxiedClient): void => {
  introductions.set(connection, client);
};

export const proxiedClientOf = (connection: Duplex): ProxiedClient | undefined => introductions.get(connection);

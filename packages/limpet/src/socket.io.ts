/**
 * socket.io over all nodes of a cluster:
 *
 *     io.adapter(limpetAdapter());
 */
import { peersNow } from '@limpet/session';
import type { ClusterAdapter } from 'socket.io-adapter';
import { adapterOver, type NamespaceLike } from './messaging/socket-adapter.ts';

/**
 * What `io.emit`, rooms, `fetchSockets`, `serverSideEmit` and the like do reaches the sockets of every node. At most once: a
 * node that dies, begins or reads too slowly misses what is sent meanwhile. Alone, without a cluster, it is socket.io's own
 * adapter in memory.
 */
export function limpetAdapter(): new (namespace: NamespaceLike) => ClusterAdapter {
  return adapterOver(peersNow());
}

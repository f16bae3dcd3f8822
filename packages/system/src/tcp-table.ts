/** The reader of /proc/net/tcp and tcp6 (proc_net_tcp in the kernel's documentation). */

import { readOrNull } from './resources.ts';

/** A row of such a table. Addresses are in hex, with each word in the machine's byte order. */
export interface TcpSocket {
  readonly address: string;
  readonly port: number;
  readonly peerAddress: string;
  readonly peerPort: number;
  readonly state: 'listening' | 'established' | 'other';
  /** Sent, and not yet acknowledged, or not yet sent. */
  readonly queuedBytes: number;
  /** Retransmissions, or probes of a closed window. The count begins again when the peer responds. */
  readonly unanswered: number;
  /** A descriptor in /proc/<pid>/fd leads to `socket:[<inode>]`. It is 0 until the connection is accepted. */
  readonly inode: string;
}

const rowPattern = (condition: string): RegExp =>
  new RegExp(
    String.raw`^ *\d+: (\w+):(\w+) (\w+):(\w+) ${condition}(\w\w) (\w+):\S+ \S+ (\w+) +\d+ +(\d+) (\d+)`,
    'gm',
  );

/** A busy machine has many thousands of rows, so those that are not wanted become no objects. */
const patterns = { all: rowPattern(''), listening: rowPattern('(?=0A)'), queued: rowPattern('(?!.. 00000000)') };

const fromHex = (text = ''): number => Number.parseInt(text, 16);

export const parseTcpTable = (table: string, which: keyof typeof patterns = 'all'): readonly TcpSocket[] =>
  Array.from(
    table.matchAll(patterns[which]),
    ([, address = '', port, peerAddress = '', peerPort, state, queued, retransmissions, probes, inode = '']) => ({
      address,
      port: fromHex(port),
      peerAddress,
      peerPort: fromHex(peerPort),
      state: state === '0A' ? 'listening' : state === '01' ? 'established' : 'other',
      queuedBytes: fromHex(queued),
      unanswered: Math.max(fromHex(retransmissions), Number(probes)),
      inode,
    }),
  );

/** The sockets of this process's network. None without /proc. */
export const readTcpSockets = (which?: keyof typeof patterns): readonly TcpSocket[] =>
  ['tcp', 'tcp6'].flatMap((name) => parseTcpTable(readOrNull(`/proc/net/${name}`) ?? '', which));

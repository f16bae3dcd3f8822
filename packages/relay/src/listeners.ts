import { readdirSync } from 'node:fs';
import { endianness } from 'node:os';
import { readProcLink, readProcList, readTcpSockets, type TcpSocket } from '@limpet/system';

/** A TCP socket of this machine that listens. */
export interface Listener {
  readonly port: number;
  /** `all`: every address of the machine. `other`: one that is neither that nor on loopback. */
  readonly reach: 'loopback' | 'all' | 'other';
  /** The loopback address at which it takes connections; null if it is neither 127.0.0.1 nor ::1. */
  readonly host: '127.0.0.1' | '::1' | null;
  /** Its name in /proc/<pid>/fd. */
  readonly name: string;
}

export function toListener({ address, port, inode }: Pick<TcpSocket, 'address' | 'port' | 'inode'>): Listener {
  const bytes = Buffer.from(address, 'hex');
  // The kernel prints each word in the machine's byte order. Java opens IPv4 addresses as IPv6 ones that map to them.
  const hex = (endianness() === 'LE' ? bytes.swap32() : bytes).toString('hex').replace(/^0{20}ffff/, '');
  const isAll = /^0+$/.test(hex);
  const isIpv6Loopback = /^0{31}1$/.test(hex);
  const isLoopback = isIpv6Loopback || (hex.length === 8 && hex.startsWith('7f'));
  return {
    port,
    reach: isAll ? 'all' : isLoopback ? 'loopback' : 'other',
    host: isIpv6Loopback || (isAll && hex.length > 8) ? '::1' : isAll || hex === '7f000001' ? '127.0.0.1' : null,
    name: `socket:[${inode}]`,
  };
}

export const readListeners = (): readonly Listener[] => readTcpSockets('listening').map(toListener);

/** Whether the server on `port` has accepted the connection from `clientPort`: only then does its end have an inode. */
export const isAccepted = (port: number, clientPort: number): boolean =>
  readTcpSockets().some((one) => one.port === port && one.peerPort === clientPort && one.inode !== '0');

/** The names of all that these processes have open. Null if one of them hides that, as a program with capabilities of its own does. */
export function readOpenFiles(pids: readonly number[]): ReadonlySet<string> | null {
  const names = new Set<string>();
  for (const pid of pids) {
    try {
      for (const fd of readdirSync(`/proc/${pid}/fd`)) names.add(readProcLink(pid, `fd/${fd}`));
    } catch (error) {
      // A process that is just ending belongs to root, too, and has no command line.
      const isEnding = readProcList(pid, 'cmdline').length === 0;
      if ((error as NodeJS.ErrnoException).code === 'EACCES' && !isEnding) return null;
    }
  }
  return names;
}

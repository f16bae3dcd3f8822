import { lookup } from 'node:dns/promises';
import net from 'node:net';
import { getSystemErrorName } from 'node:util';
import { attempt, LimpetError } from '@limpet/core';
import { platform, restoreNonBlocking, type SocketHandle } from '@limpet/system';

/** A port that the supervisor binds and the balancers accept on. */
export interface BoundPort {
  /** Inherited by each balancer as descriptor 3. */
  readonly fd: number;
  readonly address: string;
  readonly port: number;
  /** Call after each spawn that has passed `fd` on. */
  restoreNonBlocking(): void;
  close(): void;
}

/** The part of Node's internal TCP handle that is used. */
interface TcpHandle extends SocketHandle {
  readonly fd: number;
  /** Absent for a Unix socket. */
  getsockname?(out: { address?: string; port?: number }): number;
  close(): void;
}

type CreateServerHandle = (address: string, port: number, addressType: 4 | 6, fd?: number) => TcpHandle | number;

/** The first socket that a service manager passes, as in sd_listen_fds(3). */
export const passedFdFirst = 3;

/**
 * Binds a port without ever accepting on it. The descriptor goes to every balancer; the kernel's queue of connections lives as long as one
 * holder of it does, so no client is refused when a balancer dies. `net._createServerHandle` is not documented; node:cluster relies on it.
 * Rejects with LIMPET_NO_SHARED_PORT where it is missing, LIMPET_PORT_IN_USE, or LIMPET_PORT_REFUSED. A port that another process has bound
 * but does not listen on yet is found only when a balancer listens. `option`: the flag that chooses another port.
 */
export async function bindPort(host: string, port: number, option = '--port'): Promise<BoundPort> {
  const { address, family } = await resolveHost(host, port);
  if (isPortOverlapped(address, port)) throw portError('EADDRINUSE', host, port, option);
  return openPort([address, port, family === 6 ? 6 : 4], (why) => portError(why, host, port, option));
}

/**
 * The listening sockets that systemd has passed to this process. It keeps them open between two clusters, so clients wait during a
 * restart. Throws LIMPET_SERVICE for one that is no TCP socket.
 */
export function takePassedPorts(count = 0): readonly BoundPort[] {
  const refuse = (why: string) =>
    new LimpetError('LIMPET_SERVICE', {
      problem: `the socket from systemd cannot be used (${why}): give the socket unit a TCP port, as in ListenStream=127.0.0.1:8080`,
    });
  // The descriptors stay open until this process ends, for `refuseWaiting`.
  return Array.from({ length: count }, (_, at) => ({
    ...openPort(['', 0, 4, passedFdFirst + at], refuse),
    close() {},
  }));
}

/** Whether a system that allows overlaps has given the port to a socket that would share connections with one at `address`. */
export function isPortOverlapped(address: string, port: number): boolean {
  if (platform.refusesOverlappingPorts || port === 0) return false;
  return overlapsOf(address).some((other) => {
    let refusal = '';
    const refuse = (why: string): LimpetError => {
      refusal = why;
      return portError(why, other, port, '--port');
    };
    attempt(() => openPort([other, port, net.isIPv6(other) ? 6 : 4], refuse).close(), undefined);
    return refusal === 'EADDRINUSE';
  });
}

/** Of the addresses that a wildcard covers, only those of the loopback are tried. */
function overlapsOf(address: string): readonly string[] {
  if (address === '::') return ['0.0.0.0', '127.0.0.1', '::1'];
  if (address === '0.0.0.0') return ['::', '127.0.0.1'];
  return net.isIPv6(address) ? ['::'] : ['::', '0.0.0.0'];
}

function openPort(where: Parameters<CreateServerHandle>, refuse: (why: string) => LimpetError): BoundPort {
  const create = (net as unknown as { _createServerHandle?: CreateServerHandle })._createServerHandle;
  if (typeof create !== 'function') throw new LimpetError('LIMPET_NO_SHARED_PORT', { version: process.version });
  const handle = create(...where);
  if (typeof handle === 'number') throw refuse(getSystemErrorName(handle));
  const bound: { address?: string; port?: number } = {};
  // The handle defers EADDRINUSE, and reports it here at the earliest.
  const failure = handle.getsockname?.(bound) ?? 0;
  if (failure !== 0 || bound.port === undefined) {
    handle.close();
    throw refuse(failure === 0 ? 'EINVAL' : getSystemErrorName(failure));
  }
  if (typeof handle.fd !== 'number' || handle.fd < 0) {
    handle.close();
    throw new LimpetError('LIMPET_NO_SHARED_PORT', { version: process.version });
  }
  let open = true;
  const close = () => {
    if (open) handle.close();
    open = false;
  };
  return {
    fd: handle.fd,
    address: bound.address ?? '',
    port: bound.port,
    restoreNonBlocking: () => restoreNonBlocking(handle),
    close,
  };
}

/** The balancers' ports: the public one, and the optional one that redirects to HTTPS. */
export interface Ports {
  readonly clients: number;
  readonly redirect: number | null;
}

export interface BoundPorts {
  readonly ports: Ports;
  /** The descriptors, in the order in which they are inherited. */
  readonly fds: readonly number[];
  /** Call after each spawn that has passed them on. */
  restoreNonBlocking(): void;
  close(): void;
}

/** Binds all of them or none, except for those that were `passed` already. Rejects as `bindPort` does. */
export async function bindPorts(
  host: string,
  { clients, redirect }: Ports,
  passed: readonly BoundPort[] = [],
): Promise<BoundPorts> {
  const bound = [passed[0] ?? (await bindPort(host, clients))];
  const close = () => {
    for (const listener of bound) listener.close();
  };
  try {
    if (redirect !== null) bound.push(passed[1] ?? (await bindPort(host, redirect, '--redirect-port')));
  } catch (error) {
    close();
    throw error;
  }
  const [first, second] = bound.map(({ port }) => port);
  return {
    ports: { clients: first ?? clients, redirect: second ?? null },
    fds: bound.map(({ fd }) => fd),
    restoreNonBlocking() {
      for (const port of bound) port.restoreNonBlocking();
    },
    close,
  };
}

async function resolveHost(host: string, port: number): Promise<{ address: string; family: number }> {
  try {
    return await lookup(host);
  } catch {
    throw portError('no such address', host, port, '--host');
  }
}

/** The error for a port that could not be had; `option` is the flag that chooses another. */
export function portError(why: string, host: string, port: number, option: string): LimpetError {
  if (why === 'EADDRINUSE') return new LimpetError('LIMPET_PORT_IN_USE', { host, port, option });
  return new LimpetError('LIMPET_PORT_REFUSED', { host, port, option, why });
}

/** The URL of a port for people on this machine: a wildcard address is not one that can be visited. */
export function urlOf(host: string, port: number, scheme: 'http' | 'https' = 'http'): string {
  const visible = host === '0.0.0.0' ? '127.0.0.1' : host === '::' ? '::1' : host;
  return `${scheme}://${net.isIP(visible) === 6 ? `[${visible}]` : visible}:${port}`;
}

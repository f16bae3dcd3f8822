import { connect, isIPv6, type LookupFunction } from 'node:net';
import { type HealthCheck, isGoodStatus } from '@limpet/core';
import { isOutOfFiles, type TlsTrust } from '@limpet/transport';
import type { Client, Dispatcher } from 'undici';
import { splitAddress } from './host-addresses.ts';

/** Only this much of a body is searched for the expected text. */
export const bodyBytesMax = 65_536;

export interface CheckedUpstream {
  /** Gives the protocol, and the name for `Host` and the certificate. */
  readonly url: string;
  /** Where the connection goes. */
  readonly address: string;
  readonly trust: TlsTrust;
}

/** `isLate`: the check timed out, which may be this machine's fault. */
export interface CheckFailure {
  readonly why: string;
  readonly isLate: boolean;
  /** This process had no file descriptor for the connection: nothing is known of the upstream. */
  readonly isUnasked?: true;
}

/** Uses a new connection, to test that the upstream still accepts them. Resolves to null if it is healthy. */
export async function checkUpstream(upstream: CheckedUpstream, check: HealthCheck): Promise<CheckFailure | null> {
  const signal = AbortSignal.timeout(check.timeoutMs);
  const client = await open(upstream, check.timeoutMs);
  try {
    const headers = { 'user-agent': 'limpet-check', accept: '*/*' };
    const answer = await client.request({ method: 'GET', path: check.path, headers, signal, reset: true });
    if (!isGoodStatus(check.status, answer.statusCode)) return because(`status ${answer.statusCode}`);
    if (check.body === null || (await hasText(answer.body, check.body))) return null;
    return because(`status ${answer.statusCode} without "${check.body}" in the body`);
  } catch (error) {
    return signal.aborted ? lateAfter(check.timeoutMs) : describeFailure(error);
  } finally {
    // Also discards the rest of the body.
    client.destroy().catch(() => {});
  }
}

/** A TCP health check. */
export function checkConnection(address: string, timeoutMs: number): Promise<CheckFailure | null> {
  return new Promise((resolve) => {
    const socket = connect({ ...splitAddress(address), timeout: timeoutMs });
    const end = (failure: CheckFailure | null): void => {
      socket.destroy();
      resolve(failure);
    };
    socket.once('connect', () => end(null));
    socket.once('timeout', () => end(lateAfter(timeoutMs)));
    socket.once('error', (error) => end(describeFailure(error)));
  });
}

async function open({ url, address, trust }: CheckedUpstream, timeoutMs: number): Promise<Client> {
  // Imported on demand, because only clusters with pools need it.
  const { Client } = await import('undici');
  const { host } = splitAddress(address);
  const family = isIPv6(host) ? 6 : 4;
  const lookup: LookupFunction = (_name, options, give) => {
    if (options.all) give(null, [{ address: host, family }]);
    else give(null, host, family);
  };
  return new Client(url, { connect: { ...trust, lookup, timeout: timeoutMs } });
}

async function hasText(body: Dispatcher.ResponseData['body'], text: string): Promise<boolean> {
  const wanted = Buffer.from(text);
  let seen = Buffer.alloc(0);
  for await (const chunk of body) {
    seen = Buffer.concat([seen, chunk]);
    if (seen.includes(wanted)) return true;
    if (seen.length >= bodyBytesMax) return false;
  }
  return false;
}

const because = (why: string): CheckFailure => ({ why, isLate: false });

const lateAfter = (ms: number): CheckFailure => ({ why: `no answer within ${ms} ms`, isLate: true });

const known: { readonly [code: string]: string } = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection reset',
  UND_ERR_SOCKET: 'connection closed without an answer',
  EHOSTUNREACH: 'host unreachable',
  ENETUNREACH: 'network unreachable',
};

function describeFailure(error: unknown): CheckFailure {
  const { code = '', message } = error as NodeJS.ErrnoException;
  return isOutOfFiles(code) ? { ...because(message), isUnasked: true } : because(known[code] ?? message);
}

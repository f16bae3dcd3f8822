import { lookup } from 'node:dns/promises';
import { connect, isIP, type Socket } from 'node:net';
import { explainConnectFailure, type HealthCheck, upstreamOriginOf, upstreamSocketOf } from '@limpet/core';
import { InputTimeout, isOutOfFiles } from '@limpet/system';
import { loadTls, type TlsTrust } from '@limpet/transport';
import type { Client, Dispatcher } from 'undici';
import { isGoodStatus } from '../rules/address-health.ts';
import type { Resolution } from '../rules/upstream-health.ts';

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
  const client = await open(upstream, check);
  const timeout = new AbortController();
  const { signal } = timeout;
  const timer = new InputTimeout(() => timeout.abort(), check.timeoutMs);
  try {
    const headers = headersOf(check);
    const answer = await client.request({ method: 'GET', path: check.path, headers, signal, reset: true });
    if (!isGoodStatus(check.status, answer.statusCode)) return because(`status ${answer.statusCode}`);
    if (check.body === null || (await hasText(answer.body, check.body))) return null;
    return because(`status ${answer.statusCode} without "${check.body}" in the body`);
  } catch (error) {
    return signal.aborted ? lateAfter(check.timeoutMs) : describeFailure(error);
  } finally {
    timer.clear();
    // Also discards the rest of the body.
    client.destroy().catch(() => {});
  }
}

/** Only connects, with a TLS handshake for https. */
export async function checkConnection(upstream: CheckedUpstream, timeoutMs: number): Promise<CheckFailure | null> {
  try {
    (await connectTo(upstream, timeoutMs)).destroy();
    return null;
  } catch (error) {
    return error === connectTimeout ? lateAfter(timeoutMs) : describeFailure(error);
  }
}

const connectTimeout = new Error('connection timed out');

/** `port` replaces that of the address. The certificate must match the host in the URL, whatever Host the check sends. */
function connectTo({ url, address, trust }: CheckedUpstream, timeoutMs: number, port?: number): Promise<Socket> {
  const path = upstreamSocketOf(address);
  const to = path === null ? { ...splitAddress(address), ...(port !== undefined && { port }) } : { path };
  const { protocol, hostname } = new URL(upstreamOriginOf(url));
  const isName = isIP(hostname) === 0 && !hostname.startsWith('[');
  return new Promise((resolve, reject) => {
    const connected = (): void => {
      timer.clear();
      resolve(socket);
    };
    const socket: Socket =
      protocol === 'https:'
        ? loadTls().connect({ ...to, ...trust, ...(isName && { servername: hostname }) }, connected)
        : connect(to, connected);
    const timer = new InputTimeout(() => socket.destroy(connectTimeout), timeoutMs);
    socket.on('error', (error) => {
      timer.clear();
      reject(error);
    });
  });
}

async function open(upstream: CheckedUpstream, { timeoutMs, port }: HealthCheck): Promise<Client> {
  // Imported on demand, because only clusters with pools need it.
  const { Client } = await import('undici');
  return new Client(upstreamOriginOf(upstream.url), {
    connect: (_, done) =>
      void connectTo(upstream, timeoutMs, port).then(
        (socket) => done(null, socket),
        (error: Error) => done(error, null),
      ),
  });
}

function headersOf({ host = '', headers = {} }: HealthCheck): Record<string, string> {
  const all = new Map(Object.entries({ host, 'user-agent': 'limpet-check', accept: '*/*' }));
  for (const [name, value] of Object.entries(headers)) all.set(name.toLowerCase(), value);
  return Object.fromEntries([...all].filter(([, value]) => value !== ''));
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

function describeFailure(error: unknown): CheckFailure {
  const { code = '', message } = error as NodeJS.ErrnoException;
  return isOutOfFiles(code)
    ? { ...because(message), isUnasked: true }
    : because(explainConnectFailure(code) ?? message);
}

/** Addresses of one name that are used; the rest is left out. */
const addressesMax = 256;

export type Resolve = (url: URL) => Promise<Resolution>;

/** The addresses, each with the URL's port, that the host of `url` has now: `10.0.0.7:8080`, `[fd00::7]:8080`. */
export async function resolveHost(url: URL): Promise<Resolution> {
  const host = url.hostname.replace(/^\[|\]$/g, '');
  const port = url.port || (url.protocol === 'https:' ? '443' : '80');
  if (isIP(host) !== 0) return { addresses: [`${url.hostname}:${port}`] };
  try {
    // Uses the system resolver, so /etc/hosts and search domains apply.
    const found = await lookup(host, { all: true });
    const addresses = found.map(({ address, family }) =>
      family === 6 ? `[${address}]:${port}` : `${address}:${port}`,
    );
    return { addresses: [...new Set(addresses)].sort().slice(0, addressesMax) };
  } catch (error) {
    return { why: `the name ${host} has no address (${(error as NodeJS.ErrnoException).code ?? 'unknown'})` };
  }
}

/** The two halves of an address as `resolveHost` writes it. */
export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) };
}

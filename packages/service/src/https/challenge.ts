import { randomBytes } from 'node:crypto';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { chmodSync, mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { createServer, get, type IncomingMessage } from 'node:http';
import { createServer as createTcpServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { parseProxyHeader } from '@limpet/balancer/proxy-header';
import { httpPort } from '@limpet/core';
import { readPresent, writeWhole } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';

/* An authority fetches a file from port 80 of each name (RFC 8555 §8.3). It limits failed attempts, so the install tries that first. */

export const challengePath = '/.well-known/acme-challenge';
const probeMs = 5_000;

/** A host name with one of its addresses. */
export interface NamedAddress {
  readonly domain: string;
  readonly address: string;
}

/** Throws LIMPET_SERVICE for the names that have no address. `former` are those that the service has already. */
export async function findAddresses(domains: readonly string[], former: readonly string[]): Promise<NamedAddress[]> {
  const lists = await Promise.all(domains.map((domain) => lookup(domain, { all: true }).catch(() => [])));
  const problems = domains
    .filter((_, at) => lists[at]?.length === 0)
    .map((domain) =>
      former.includes(domain)
        ? `${domain} has no address in the DNS: point it to this machine, or remove it with --drop-domain ${domain}`
        : `${domain} has no address in the DNS: check its spelling, and point it to this machine with an A record`,
    );
  if (problems.length > 0) throw serviceError(problems.join('\n'));
  return domains.flatMap((domain, at) => (lists[at] ?? []).map(({ address }) => ({ domain, address })));
}

/** Serves the webroot while `act` runs, for a service that does not do that yet. Any `port` but 80 is behind the front. */
export async function whileServing(webroot: string, port: number, act: () => Promise<void>): Promise<void> {
  const http = createServer(({ url = '' }, response) => {
    const token = url.startsWith(`${challengePath}/`) ? url.slice(challengePath.length + 1) : '';
    const text = /^[\w-]{1,128}$/.test(token) ? readPresent(join(webroot, challengePath, token)) : null;
    response.writeHead(text === null ? 503 : 200, { 'Content-Type': 'text/plain' }).end(text ?? '');
  });
  const sockets = new Set<Socket>();
  const server = createTcpServer((socket) => {
    sockets.add(socket.on('error', () => {}).on('close', () => sockets.delete(socket)));
    if (port === httpPort) return void http.emit('connection', socket);
    // The front sends its header in one piece.
    socket.once('data', (bytes: Buffer) => {
      const header = parseProxyHeader(bytes);
      if (header.kind !== 'header') return void socket.destroy();
      socket.pause().unshift(bytes.subarray(header.bytes));
      http.emit('connection', socket);
      socket.resume();
    });
  });
  await once(server.listen(port === httpPort ? { port } : { port, host: '127.0.0.1' }), 'listening');
  try {
    await act();
  } finally {
    server.close();
    for (const socket of sockets) socket.destroy();
    await once(server, 'close');
  }
}

/** Lets the site that has port 80 serve the challenges of `webroot` while `act` runs. certbot thus records the webroot for the renewals. */
export async function whileLending(webroot: string, served: string, act: () => Promise<void>): Promise<void> {
  const folder = join(webroot, challengePath);
  rmSync(folder, { recursive: true });
  symlinkSync(join(served, challengePath), folder);
  try {
    await act();
  } finally {
    rmSync(folder);
    mkdirSync(folder);
    chmodSync(folder, 0o755);
  }
}

async function fetchToken({ domain, address }: NamedAddress, token: string): Promise<'found' | 'other' | 'silent'> {
  const [path, signal] = [`${challengePath}/${token}`, AbortSignal.timeout(probeMs)];
  const request = get({ host: address, port: httpPort, path, headers: { host: domain }, agent: false, signal });
  try {
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    let body = '';
    for await (const chunk of response) {
      body += chunk;
      if (body.length > token.length) break;
    }
    return body === token ? 'found' : 'other';
  } catch {
    return 'silent';
  } finally {
    request.on('error', () => {}).destroy();
  }
}

/**
 * Fetches a file of the webroot from each address. Throws LIMPET_SERVICE if another server responds. Silence is only worth a warning,
 * because many routers do not lead a machine back to itself.
 */
export async function probe(webroot: string, targets: readonly NamedAddress[]): Promise<readonly string[]> {
  const token = randomBytes(32).toString('base64url');
  const file = join(webroot, challengePath, token);
  writeWhole(file, token);
  const results = await Promise.all(targets.map((target) => fetchToken(target, token))).finally(() => rmSync(file));
  const listOf = (result: string): readonly string[] =>
    targets.filter((_, at) => results[at] === result).map(({ domain, address }) => `${domain} (${address})`);
  if (listOf('other').length > 0)
    throw serviceError(
      `another server responds on port 80 of ${listOf('other').join(', ')}: point the A and AAAA records to this machine. If only requests from this machine go elsewhere, for example because of its router, map the name to 127.0.0.1 in /etc/hosts`,
    );
  return listOf('silent').map(
    (target) =>
      `warning: this machine gets no response from port 80 of ${target}. If the authority gets none either, check that address and the firewall`,
  );
}

import { isIP } from 'node:net';
import { formatDuration } from '../parsing/quantities.ts';
import type { Settings } from './options.ts';
import { findPoolProblems } from './upstreams/plan-pools.ts';

/** Finds all conflicts between settings that are valid individually. */
export const findConflicts = (settings: Settings): readonly string[] => [
  ...findSessionConflicts(settings),
  ...findTlsConflicts(settings),
  ...findHostCookieConflicts(settings),
  ...findReachConflicts(settings),
  ...findPoolProblems(settings),
];

function findSessionConflicts({
  idle,
  absolute,
  watch,
  nodes,
  sessionSync,
  keepSessions,
}: Settings): readonly string[] {
  const problems: string[] = [];
  if (idle > absolute) {
    const [one, other] = [formatDuration(idle), formatDuration(absolute)];
    problems.push(`idle (${one}) is longer than absolute (${other}): a session would never end by being idle`);
  }
  if (sessionSync > 0 && keepSessions === 'off')
    problems.push('sessionSync keeps sessions for the next start, and with keepSessions off that loads none');
  if (watch && nodes === 1) problems.push('watch needs two nodes: a single node cannot serve while it restarts');
  return problems;
}

function findTlsConflicts({ tlsCert, tlsKey, http2, redirectPort, port }: Settings): readonly string[] {
  const problems: string[] = [];
  const [certs, keys] = [tlsCert.length, tlsKey.length];
  if (certs !== keys)
    problems.push(
      `tlsCert names ${certs} and tlsKey ${keys} files: give one key for each certificate, in the same order`,
    );
  if (http2 && certs === 0) problems.push('http2 is spoken over TLS only: give tlsCert and tlsKey, too');
  if (redirectPort !== null && certs === 0) problems.push('redirectPort leads to TLS: give tlsCert and tlsKey, too');
  else if (redirectPort === port && port > 0)
    problems.push(`redirectPort and port are both ${port}: each needs its own`);
  return problems;
}

function findHostCookieConflicts({ hostCookie, cookie, tlsCert, trustProxy }: Settings): readonly string[] {
  if (!hostCookie) return [];
  if (/^__(host|secure)-/i.test(cookie))
    return [`hostCookie gives the name a prefix, and cookie (${cookie}) has one already`];
  if (tlsCert.length > 0 || trustProxy.length > 0) return [];
  return ['hostCookie needs TLS: give tlsCert and tlsKey, or trustProxy with the proxy that speaks it'];
}

function findReachConflicts({ adminHost, adminPlain, proxyProtocol, trustProxy }: Settings): readonly string[] {
  const problems: string[] = [];
  if (!adminPlain && !isLoopback(adminHost)) {
    problems.push(
      `adminHost is ${adminHost}, which other machines reach, and the admin port speaks plain HTTP: keep 127.0.0.1 and come through ssh -L, or give adminPlain where the network between is your own`,
    );
  }
  if (proxyProtocol === 'on' && trustProxy.length === 0)
    problems.push('proxyProtocol is on and trustProxy is empty: name the proxies that send the header');
  return problems;
}

const isLoopback = (host: string): boolean =>
  isIP(host) === 4 ? host.startsWith('127.') : host === '::1' || /^(?:.+\.)?localhost$/i.test(host);

import { randomBytes } from 'node:crypto';
import { request } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { formatAddress, formatViewNumber, internalHeaders } from '@limpet/core';
import { socketPath } from '@limpet/transport';
import type { ClusterWith } from '../context.ts';
import { isSecure, siteUrlOf } from '../status.ts';
import { HomePageCheck, type HomePageResult, works } from './home-page-check.ts';

const responseMs = 10_000;

/**
 * Call before the deploy, because a node that has lost its users takes no request without a session. Resolves with a function that makes
 * the check for the new version of this name, or with null if the home page does not work now either.
 */
export async function prepareHomePageCheck(
  cluster: ClusterWith<'port'>,
): Promise<((version: string) => HomePageCheck) | null> {
  const { name } = cluster.desired.main;
  const status = await requestHomePage(cluster, name);
  if (!works(status)) return null;
  return (version) =>
    new HomePageCheck(version, {
      old: { name, status },
      ask: () => requestHomePage(cluster, version),
      sleep: (ms) => setTimeout(ms, null, { ref: false }),
    });
}

/** Goes straight to a node's socket, so that no balancer counts or logs the request. */
function requestHomePage(
  { state, options, port, environment }: ClusterWith<'port'>,
  version: string,
): Promise<HomePageResult> {
  const { view, ring } = state;
  const worker = state.workers.find(
    ({ slot, readyAt, leaving }) =>
      slot.version.name === version && readyAt !== null && !leaving && ring.includes(slot.id),
  );
  if (worker === undefined || view === null) return Promise.resolve('absent');
  const { host } = new URL(siteUrlOf(options, port.number) ?? port.url);
  const headers = {
    Host: host,
    'User-Agent': 'limpet-check',
    Accept: 'text/html,*/*;q=0.8',
    'X-Forwarded-For': '127.0.0.1',
    'X-Forwarded-Proto': isSecure(options) ? 'https' : 'http',
    'X-Forwarded-Host': host,
    // The worker expects the internal headers last.
    [internalHeaders.request]: randomBytes(16).toString('hex'),
    [internalHeaders.view]: formatViewNumber(view),
    [internalHeaders.check]: '1',
  };
  const address = formatAddress({ id: worker.slot.id, incarnation: worker.incarnation });
  const signal = AbortSignal.timeout(responseMs);
  const { promise, resolve } = Promise.withResolvers<HomePageResult>();
  request({ socketPath: socketPath(environment.sockets, `${address}.http`), headers, agent: false, signal })
    .on('response', (response) => {
      const isRefused = response.headers[internalHeaders.verdict] === 'not-executed';
      resolve(isRefused ? 'absent' : (response.statusCode ?? 'late'));
      response.on('error', () => {}).resume();
    })
    // A visitor gets 502 for a request at which the app crashes.
    .on('error', ({ code, syscall }: NodeJS.ErrnoException) =>
      resolve(syscall === 'connect' ? 'absent' : code === 'ECONNRESET' ? 502 : 'late'),
    )
    .end();
  return promise;
}

import { type OutgoingHttpHeaders, request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { needsAddressHeader, readForwardedDepth } from '../http/sveltekit.ts';

/** Between any two requests, because the app's rate limiter may count them. */
const pauseMs = 250;
/** An app that is still starting may never respond to a request that came too early. */
const responseMs = 10_000;

export interface ReadyCheck {
  readonly path: string;
  /** For the Host header. */
  readonly host: string;
  /** The socket that leads to the app's server. */
  readonly socketPath: string;
  /** Called when the result of a check differs from all before. */
  readonly report: (text: string) => void;
  /** Called when a check gets another error status than the one before it. */
  readonly onStatus?: (status: number) => void;
}

const pause = (): Promise<null> => sleep(pauseMs, null, { ref: false });

/** Requests `--ready-path` until the app responds with a status from 200 to 399. The supervisor limits the time. */
export async function awaitReadyPath(check: ReadyCheck): Promise<void> {
  const reported = new Set<string>();
  let last: number | null = null;
  for (let status = await askBothWays(check); status === null || status >= 400; status = await askBothWays(check)) {
    const result = status === null ? 'no response' : `status ${status}`;
    if (!reported.has(result)) check.report(`the app is not ready yet: ${check.path} gets ${result}`);
    reported.add(result);
    if (status !== null && status !== last) check.onStatus?.(status);
    last = status;
    await pause();
  }
}

/** As in a real request. X-Forwarded-Proto is left out, because many apps would redirect to HTTPS. */
function addressHeaders(): OutgoingHttpHeaders {
  const addresses = Array.from({ length: readForwardedDepth() ?? 1 }, () => '127.0.0.1');
  return { 'x-forwarded-for': addresses.join(', '), 'x-real-ip': '127.0.0.1' };
}

/**
 * Only an app that says that it needs a client's address is also asked with one. Others may hide this path from proxied requests, and a
 * catch-all route would then make them seem ready.
 */
async function askBothWays(check: ReadyCheck): Promise<number | null> {
  const status = await ask(check, {});
  if (!needsAddressHeader()) return status;
  // With 503, an app says that it is still starting.
  if (status === null || status < 400 || status === 503) return status;
  await pause();
  const proxied = await ask(check, addressHeaders());
  // An app may redirect proxied requests to HTTPS before they reach its health check.
  return proxied !== null && proxied < 300 ? proxied : status;
}

/** Resolves with the status, or with null if no response comes. */
function ask({ path, host, socketPath }: ReadyCheck, more: OutgoingHttpHeaders): Promise<number | null> {
  return new Promise((resolve) => {
    const headers = { host, 'user-agent': 'limpet-check', accept: '*/*', ...more };
    const sent = request({ socketPath, path, headers, agent: false, timeout: responseMs }, (response) => {
      const { statusCode = 0 } = response.on('error', () => {}).resume();
      resolve(statusCode);
    });
    sent.on('timeout', () => sent.destroy());
    sent.on('error', () => resolve(null));
    sent.end();
  });
}

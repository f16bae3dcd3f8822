import { request } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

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

/** Requests `--ready-path` until the app responds with a status from 200 to 399. The supervisor limits the time. */
export async function awaitReadyPath(check: ReadyCheck): Promise<void> {
  const reported = new Set<string>();
  let last: number | null = null;
  for (let status = await ask(check); status === null || status >= 400; status = await ask(check)) {
    const result = status === null ? 'no response' : `status ${status}`;
    if (!reported.has(result)) check.report(`the app is not ready yet: ${check.path} gets ${result}`);
    reported.add(result);
    if (status !== null && status !== last) check.onStatus?.(status);
    last = status;
    await sleep(pauseMs, null, { ref: false });
  }
}

/** Resolves with the status, or with null if no response comes. */
function ask({ path, host, socketPath }: ReadyCheck): Promise<number | null> {
  return new Promise((resolve) => {
    const headers = { host, 'user-agent': 'limpet-check', accept: '*/*' };
    const sent = request({ socketPath, path, headers, agent: false, timeout: responseMs }, (response) => {
      const { statusCode = 0 } = response.on('error', () => {}).resume();
      resolve(statusCode);
    });
    sent.on('timeout', () => sent.destroy());
    sent.on('error', () => resolve(null));
    sent.end();
  });
}

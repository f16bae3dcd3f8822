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
}

/** Requests `--ready-path` until the app responds with a status from 200 to 399. The supervisor limits the time. */
export async function awaitReadyPath(check: ReadyCheck): Promise<void> {
  const reported = new Set<string>();
  for (let result = await ask(check); result !== null; result = await ask(check)) {
    if (!reported.has(result)) check.report(`the app is not ready yet: ${check.path} gets ${result}`);
    reported.add(result);
    await sleep(pauseMs, null, { ref: false });
  }
}

/** Resolves with null for a good status, and otherwise with what has happened. */
function ask({ path, host, socketPath }: ReadyCheck): Promise<string | null> {
  return new Promise((resolve) => {
    const headers = { host, 'user-agent': 'limpet-check', accept: '*/*' };
    const sent = request({ socketPath, path, headers, agent: false, timeout: responseMs }, (response) => {
      const { statusCode = 0 } = response.on('error', () => {}).resume();
      resolve(statusCode < 400 ? null : `status ${statusCode}`);
    });
    sent.on('timeout', () => sent.destroy());
    sent.on('error', () => resolve('no response'));
    sent.end();
  });
}

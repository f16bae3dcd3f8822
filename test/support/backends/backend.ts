import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { TestServer } from '../../../packages/session/testing/server.ts';
import { fetchOnce } from '../client.ts';
import { waitUntil } from '../wait-until.ts';

/** An external upstream that keeps its own sessions. */
export interface Backend extends TestServer {
  readonly name: string;
}

/** The response of every test app to `GET /`. */
export interface BackendResponse {
  /** The process that responded. */
  readonly node: string;
  /** The number of requests that it has seen in this session, including this one. */
  readonly visits: number;
  /** JSP only: the next page's URL, which contains the session id until the client has sent a cookie. */
  readonly next?: string;
}

export const fixture = (name: string): string =>
  fileURLToPath(new URL(`../../fixtures/backends/${name}`, import.meta.url));

/** For programs without a command: whether this file is there. Skipped tests are failures in `.ci/run`. */
export function isInstalled(file: string, debianPackage: string): boolean {
  const isThere = existsSync(file);
  if (!isThere) process.stderr.write(`${file} is missing: tests are skipped (apt install ${debianPackage})\n`);
  return isThere;
}

const running = new Set<TestServer>();

/** Stops every process that this file has started, even after a failed start. For `afterEach` or `afterAll`. */
export async function endBackends(): Promise<void> {
  const servers = [...running];
  running.clear();
  await Promise.all(servers.map((server) => server.stop()));
}

/** Starts one server for each name, in parallel, and waits until each has responded to a request. */
export const startEach = (
  names: readonly string[],
  start: (name: string, at: number) => Promise<TestServer>,
): Promise<readonly Backend[]> =>
  Promise.all(
    names.map(async (name, at) => {
      const server = await start(name, at);
      running.add(server);
      const isServing = async (): Promise<boolean> =>
        (await fetchOnce(`http://127.0.0.1:${server.port}/`)).status < 500;
      await waitUntil(isServing, { timeout: 60_000, what: `an answer of ${name}` });
      // The server's properties are not copied, because its pid changes with each restart.
      return Object.assign(Object.create(server), { name });
    }),
  );

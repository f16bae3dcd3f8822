import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { TestServer } from '../../../packages/session/testing/server.ts';
import { fetchOnce } from '../client.ts';
import { waitUntil } from '../wait-until.ts';

/** A program with sessions of its own that Limpet did not start. */
export interface Backend extends TestServer {
  readonly name: string;
}

/** What the apps of all kinds answer to `GET /`. */
export interface BackendResponse {
  /** The process that responded. */
  readonly node: string;
  /** The number of requests that it has seen in this session, including this one. */
  readonly visits: number;
  /** JSP only: the address of the next page, with the session id as long as nobody knows whether the client takes cookies. */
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

/** Starts one of each name, side by side, and waits until every one has answered a request. */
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
      // The server's pid changes with each restart: so no copy of its properties.
      return Object.assign(Object.create(server), { name });
    }),
  );

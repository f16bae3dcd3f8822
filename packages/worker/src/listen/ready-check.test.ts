import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { awaitReadyPath } from './ready-check.ts';

const steps = vi.hoisted((): string[] => []);
vi.mock('node:timers/promises', () => ({ setTimeout: async () => void steps.push('pause') }));

/** Checks an app that responds with these statuses in turn. Returns the requests and pauses until it counts as ready. */
async function checkApp(statuses: number[], addressHeader?: string): Promise<readonly string[]> {
  vi.stubEnv('ADDRESS_HEADER', addressHeader);
  const folder = mkdtempSync(join(tmpdir(), 'limpet-ready-'));
  const socketPath = join(folder, 'app.sock');
  const server = createServer(({ headers }, response) => {
    steps.push('x-forwarded-for' in headers ? 'proxied' : 'direct');
    response.writeHead(statuses.shift() ?? 200).end();
  });
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close();
    rmSync(folder, { recursive: true });
  });
  await once(server.listen(socketPath), 'listening');
  await awaitReadyPath({ path: '/health', host: 'localhost', socketPath, report: () => {} });
  return steps.splice(0);
}

test('the check of --ready-path sends no proxied request, which a catch-all route could serve while the app starts', async () => {
  expect(await checkApp([500, 200])).toEqual(['direct', 'pause', 'direct']);
});

describe("the check of --ready-path for an app with SvelteKit's ADDRESS_HEADER", () => {
  const checkWithHeader = (statuses: number[]): Promise<readonly string[]> => checkApp(statuses, 'X-Forwarded-For');

  test("pauses before the request with a client's address too, for the sake of rate limiters", async () => {
    expect(await checkWithHeader([500, 200])).toEqual(['direct', 'pause', 'proxied']);
  });

  test('goes on waiting for a failing app that redirects proxied requests', async () => {
    expect(await checkWithHeader([500, 302, 200])).toEqual(['direct', 'pause', 'proxied', 'pause', 'direct']);
  });

  test('takes the redirect of a direct request for a ready app', async () => {
    expect(await checkWithHeader([503, 302])).toEqual(['direct', 'pause', 'direct']);
  });
});

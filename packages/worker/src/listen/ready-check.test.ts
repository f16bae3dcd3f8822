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

describe('the check of --ready-path', () => {
  test.each([undefined, 'X-Forwarded-For'])(
    'sends no proxied request, which a catch-all route could serve while the app starts (ADDRESS_HEADER=%s)',
    async (addressHeader) => {
      expect(await checkApp([500, 200], addressHeader)).toEqual(['direct', 'pause', 'direct']);
    },
  );

  test('takes a redirect for a ready app', async () => {
    expect(await checkApp([503, 302])).toEqual(['direct', 'pause', 'direct']);
  });
});

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { setupMs, TestHost, tarballName } from './host.ts';

const url = 'http://127.0.0.1:8080';
const host = new TestHost();
const pinoError = '{"level":50,"order":7,"msg":"payment failed"}';

const app = `import { createServer } from 'node:http';
createServer((req, res) => {
  if (req.url === '/slow') console.log('a slow request has begun');
  else console.log('${pinoError}\\n<4>the ledger is slow\\nan order was placed');
  setTimeout(() => res.end('done'), req.url === '/slow' ? 12_000 : 0);
}).listen(process.env.PORT);
`;

beforeAll(async () => {
  await host.boot();
  host.write('/srv/shop/app.mjs', app);
  await host.run(`npm install ./${tarballName}\nnpx limpet service install app.mjs --nodes 1 --preset production`);
}, setupMs);
afterAll(() => host.remove(), setupMs);

/** The lines of one priority that the journal has under the service's name. */
const linesOf = async (priority: string): Promise<readonly string[]> =>
  (await host.run(`journalctl -t shop -p ${priority}..${priority} -o cat`)).split('\n');

describe('a service', () => {
  test("has the app's lines unchanged in the journal, with their priorities, and Limpet's own as text", async () => {
    await host.run(`curl -fsS ${url}`);
    await host.until('journalctl -t shop | grep "an order was placed"');
    expect(await linesOf('err')).toEqual([pinoError]);
    expect(await linesOf('warning')).toContain('the ledger is slow');
    expect(await linesOf('info')).toEqual(
      expect.arrayContaining(['an order was placed', expect.stringMatching(/^ready in \d/)]),
    );
  });

  test('lets a request finish at a stop that takes longer than a container has', async () => {
    const slow = host.run(`curl -fsS ${url}/slow`);
    await host.until('journalctl -t shop | grep "a slow request has begun"');
    await host.run('systemctl stop shop');
    expect(await slow).toBe('done');
  });
});

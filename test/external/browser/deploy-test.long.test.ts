import { createRequire } from 'node:module';
import { expect, test } from 'vitest';
import { readToolRow } from '../../operations/tested/manual-tests.ts';
import { limpet, tlsFlags, writeShop } from '../../operations/tested/shop.ts';
import { findChromium } from '../../support/browser.ts';
import { startCluster } from '../../support/cluster.ts';
import { install, writeFiles } from '../package/tarball.ts';

/** It knows nothing of Limpet. */
const ownersTest = `import { expect, test } from '@playwright/test';
test.use({ launchOptions: { executablePath: ${JSON.stringify(findChromium())} } });
test('signs in and pays', async ({ page }) => {
  await page.goto('/sign-in');
  await page.getByRole('button', { name: 'Sign in' }).click();
  console.log(await page.getByText('ada').textContent());
  await expect(await page.request.post('/pay')).toBeOK();
});`;

test("the manual's playwright test signs in at the tested version of a site with TLS, and decides the deploy", async () => {
  const { command, line } = readToolRow('Playwright');
  const cookie = { secure: true, sameSite: 'none' };
  const cluster = await startCluster({ app: writeShop('a', { cookie }), nodes: 2, flags: tlsFlags() });
  writeFiles(cluster.folder, {
    'package.json': '{}',
    'playwright.config.mjs': `export default { timeout: 90_000, ${line} };`,
    'pay.spec.mjs': ownersTest,
  });
  const { version } = createRequire(import.meta.url)('playwright-core/package.json');
  await install(cluster.folder, [`@playwright/test@${version}`]);
  for (const [name, pay, code, main] of [
    ['bad', 500, 1, 'v1'],
    ['good', 200, 0, 'v2'],
  ] as const) {
    const result = await limpet(cluster, 'deploy', writeShop(name, { cookie, pay }), '--over', '0s', '--test', command);
    expect(result).toMatchObject({ code, stdout: expect.stringContaining(`{"code":"${name}","user":"ada"}`) });
    expect((await cluster.status()).versions).toMatchObject([{ name: main }]);
  }
}, 600_000);

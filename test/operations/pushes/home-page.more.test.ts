import { realpathSync } from 'node:fs';
import { expect, test } from 'vitest';
import { sessionLayers, startQuietSite } from './quiet-site.ts';

test('a push that breaks the home page of a quiet site is refused, and the check leaves no session and no visit', async () => {
  const { at, cluster, pushApp, takeRequests, countSessions } = await startQuietSite(2, sessionLayers.express);
  const request = (name: string): string => `${name} GET / ${new URL(cluster.url).host}`;
  const one = realpathSync(at('current'));
  const { code, output } = await pushApp('broken', 'res.sendStatus(500)');
  expect([code, realpathSync(at('current'))], output).toEqual([1, one]);
  expect(output).toMatch(/its home page fails.*status 500.*git push -o no-check/);
  expect(takeRequests()).toEqual(['one', 'broken', 'broken', 'broken'].map(request));
  expect([await countSessions(), (await cluster.status()).versions[0]?.requests]).toEqual([0, 0]);

  expect(await pushApp('broken', 'res.sendStatus(500)', 'OVER=1s git push -o no-check')).toMatchObject({ code: 0 });
  expect(takeRequests()).toEqual([]);
});

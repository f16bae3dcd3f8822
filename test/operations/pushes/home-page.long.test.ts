import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { sessionLayers, startQuietSite } from './quiet-site.ts';

const namesOf = (requests: readonly string[]): string => requests.map((line) => line.split(' ')[0]).join(' ');

test('with a single node, a home page that fails or crashes the app is refused', async () => {
  const { cluster, pushApp, takeRequests, countSessions } = await startQuietSite(1, sessionLayers.limpet);
  const broken = await pushApp('broken', 'res.sendStatus(503)', 'git push');
  expect(broken).toMatchObject({ code: 1, output: expect.stringContaining('its home page fails') });
  expect([namesOf(takeRequests()), await countSessions()]).toEqual(['one broken broken broken', 0]);
  expect(await pushApp('crashing', 'process.exit(1)')).toMatchObject({ code: 1 });
  expect((await fetchOnce(cluster.url)).body).toBe('one');
  expect(await countSessions()).toBe(1);
});

test('with --keep-old, a push is refused only if the old home page works', async () => {
  const { pushApp, takeRequests, countSessions } = await startQuietSite(2, sessionLayers.ownIds, '--keep-old', '5m');
  expect(await pushApp('broken', 'res.sendStatus(500)')).toMatchObject({ code: 1 });
  expect(await pushApp('two', 'res.send("two")')).toMatchObject({ code: 0 });
  expect(await pushApp('down', 'res.sendStatus(500)', 'OVER=0s git push')).toMatchObject({ code: 0 });
  expect(await pushApp('still', 'res.sendStatus(500)')).toMatchObject({ code: 0 });
  expect(namesOf(takeRequests())).toBe('one broken broken broken one two down');
  expect(await countSessions()).toBe(0);
});

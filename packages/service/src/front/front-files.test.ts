import { expect, test } from 'vitest';
import { type FrontedSite, planCaps } from './front-files.ts';
import { innerPortRange } from './sites.ts';

const sitesOf = (limits: readonly number[]): readonly FrontedSite[] =>
  limits.map((connections, at) => ({ name: `s${at}`, domains: [], ports: { https: 801, http: 802 }, connections }));

test('the front holds what all sites take together', () => {
  const { sites, total } = planCaps(sitesOf([20_000, 10_000, 50]), 1_048_576);
  for (const { httpsMax, connections } of sites) expect(httpsMax).toBeGreaterThan(connections);
  expect(total).toBeGreaterThan(30_050);
});

test.each([4_096, 20_000, 524_288, Number.POSITIVE_INFINITY])(
  'with %d files, full sites leave room for new visitors, whatever an app asks for',
  (files) => {
    for (const count of [1, 2, 7, 90]) {
      const { sites, total } = planCaps(sitesOf([32_000_000, ...Array(count - 1).fill(10_000)]), files);
      expect(2 * total).toBeLessThan(Math.min(files, 1_048_576));
      expect(sites.reduce((sum, { httpsMax, httpMax }) => sum + httpsMax + httpMax, 256)).toBeLessThan(total);
      expect(Math.min(...sites.flatMap(({ httpsMax, httpMax }) => [httpsMax, httpMax]))).toBeGreaterThan(0);
    }
  },
);

test('only root can open an inner port, and fetch refuses none', async () => {
  expect(Math.max(...innerPortRange)).toBeLessThan(1_024);
  const reachesDispatcher = async (port: number): Promise<boolean> => {
    const dispatcher = {
      dispatch(): never {
        throw new Error('dispatched');
      },
    };
    const error = await fetch(`http://127.0.0.1:${port}/`, { dispatcher } as never).catch((one: Error) => one);
    return ((error as Error).cause as Error).message === 'dispatched';
  };
  expect(await reachesDispatcher(993)).toBe(false);
  expect(await Promise.all(innerPortRange.map(reachesDispatcher))).not.toContain(false);
});

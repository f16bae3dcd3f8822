import { expect, test } from 'vitest';
import { startCluster } from '../../support/cluster.ts';
import { demoApp, Payer, sendThroughKills } from '../../support/load/transfers.ts';

test('200 transfers with keys add up through 10 kills, and their repetitions get the same responses', async () => {
  const cluster = await startCluster({ app: demoApp, nodes: 4 });
  const payers = Array.from({ length: 10 }, () => new Payer(cluster.url));
  await Promise.all(payers.map((payer, at) => payer.signIn(`payer ${at}`)));
  let met = 0;
  await sendThroughKills(
    cluster,
    10,
    (round) => (payers[round % payers.length] as Payer).node(),
    () => Promise.all(payers.map((payer) => payer.transfers(2))),
    () => {
      if (payers.some(({ isWaiting }) => isWaiting)) met += 1;
    },
  );
  expect(met).toBeGreaterThan(0);
  // Whatever made a client repeat, it was no lost or doubled answer.
  for (const { repeatedAfter } of payers)
    for (const why of repeatedAfter) expect(why).toMatch(/unknown|not-executed|running/);
  for (const payer of payers) {
    expect(payer.made).toHaveLength(20);
    expect(await payer.balanceCents()).toBe(payer.expectedCents);
    expect(await payer.repeatAll()).toEqual([]);
    expect(await payer.balanceCents()).toBe(payer.expectedCents);
    payer.close();
  }
});

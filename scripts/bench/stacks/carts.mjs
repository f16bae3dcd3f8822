// The processor time of a click in an unchanged app whose sessions hold a large cart. Users click rarely, which is Limpet's worst case:
// no worker still has the decoded cart. Both sides write to disk, and have plain HTTP. CART_LINES changes the size.
import { peerSettings, syncFlags } from '../settings.mjs';
import { measureRound, printCosts, rounds, withSetups } from './costs.mjs';

/** 200 lines are 21 KB as JSON. */
const lines = process.env.CART_LINES ?? '200';
const users = 4_000;
const clicksPerSecond = 100;
const writeEvery = 10;
const warmUpClicks = 6_000;
/** The caches that the warm-up has filled are empty after this time. */
const settleMs = 30_000;
const roundMs = 10_000;

const clickFor = (ms) => (load) => load.runAt(clicksPerSecond, ms, writeEvery);

async function measureOne(setup) {
  await clickFor(settleMs)(setup.load);
  const costs = [];
  for (let round = 0; round < rounds; round += 1) costs.push(await measureRound(setup, clickFor(roundMs)));
  return [setup.name, costs];
}

/** The load is light, so the setups run at the same time. */
async function measure(setups) {
  await Promise.all(setups.map(({ load }) => load.run(users + warmUpClicks, 32, writeEvery)));
  const title = `carts of ${lines} lines, ${users} users, ${clicksPerSecond} clicks a second`;
  printCosts(title, new Map(await Promise.all(setups.map(measureOne))));
}

export function benchCarts() {
  const settings = { ...peerSettings['nginx+keepalive'], appendOnly: true };
  return withSetups({ flags: syncFlags, settings, env: { CART_LINES: lines }, users }, measure);
}

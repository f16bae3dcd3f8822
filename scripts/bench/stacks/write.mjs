// The processor time of a write, in an unchanged app that does nothing but use its session. USERS and REQUESTS change the load.
// With CART_LINES=<n>, each write also changes an object.
import { limitFlags, peerSettings } from '../settings.mjs';
import { measureRound, printCosts, rounds, withSetups } from './costs.mjs';

const users = Number(process.env.USERS ?? 1_000);
const requests = Number(process.env.REQUESTS ?? 6_000);
const connections = 32;

/** The setups take turns, so that other work on the machine affects all alike. Each round begins with another one. */
async function measure(setups) {
  for (let round = 0; round < 10; round += 1)
    for (const { load } of setups) await load.run(Math.max(3_000, users / 5), connections, 2);
  const results = new Map(setups.map((setup) => [setup.name, []]));
  for (let round = 0; round < rounds; round += 1) {
    for (const setup of [...setups.slice(round % setups.length), ...setups.slice(0, round % setups.length)]) {
      results.get(setup.name).push(await measureRound(setup, (load) => load.run(requests, connections, 1)));
    }
  }
  printCosts(`full load, writes only, ${users} users`, results);
}

export function benchWrite() {
  const env = { CART_LINES: process.env.CART_LINES ?? '0' };
  // This peer needs the least CPU time.
  return withSetups({ flags: limitFlags, settings: peerSettings['nginx+keepalive'], env, users }, measure);
}

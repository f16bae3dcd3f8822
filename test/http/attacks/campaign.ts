import { Rng } from '../../sim/machine/rng.ts';
import { http1Attacks } from './http1-attacks.ts';
import { http2Attacks } from './http2-attacks.ts';
import { type Attacks, type Endpoint, Line } from './line.ts';
import { proxyAttacks } from './proxy-attacks.ts';
import { connectionAttacks, tlsAttacks } from './tls-attacks.ts';

/** All that is done to one port, a fixed number of attacks at a time. */

export interface CampaignOptions {
  readonly seed: number;
  readonly attacksMax: number;
  /** No further attack begins after this, once each kind has had its turn. */
  readonly msMax: number;
}

/** Of one kind: how many were made, and how many of them were given anything back. */
interface Made {
  readonly made: number;
  readonly answered: number;
}

export interface Campaign {
  readonly figures: ReadonlyMap<string, Made>;
  /** Kind and number of what came from a port of the attacker. */
  readonly attackFrom: ReadonlyMap<number, string>;
}

/** How many connections an attacker has at a time. */
const atOnce = 16;

const attacksOn = (endpoint: Endpoint): Attacks => ({
  ...connectionAttacks,
  ...http1Attacks,
  ...(endpoint.isSecure && tlsAttacks),
  ...(endpoint.hasHttp2 && http2Attacks),
  ...(endpoint.isBehindProxies && proxyAttacks),
});

/** Attacks the port with each kind in turn. What each one does is drawn from the seed and its number, when it does it is not. */
export async function campaign(endpoint: Endpoint, { seed, attacksMax, msMax }: CampaignOptions): Promise<Campaign> {
  const kinds = Object.entries(attacksOn(endpoint));
  const figures = new Map<string, Made>(kinds.map(([name]) => [name, { made: 0, answered: 0 }]));
  const attackFrom = new Map<number, string>();
  const endsAt = performance.now() + msMax;
  let next = 0;
  const isOver = (): boolean => next >= attacksMax || (next >= kinds.length && performance.now() > endsAt);
  const work = async (): Promise<void> => {
    while (!isOver()) {
      const number = next++;
      const [name, attack] = kinds[number % kinds.length] ?? [];
      if (name === undefined || attack === undefined) throw new Error('no kinds of attack');
      const line = new Line(endpoint);
      line.raw.once('connect', () => attackFrom.set(line.raw.localPort ?? 0, `${name}, number ${number}`));
      try {
        await attack(line, new Rng(seed, number));
      } catch (error) {
        throw new Error(`the attacker failed: ${name}, number ${number}`, { cause: error });
      } finally {
        line.raw.destroy();
      }
      await line.closed;
      const { made, answered } = figures.get(name) ?? { made: 0, answered: 0 };
      figures.set(name, { made: made + 1, answered: answered + (line.text === '' ? 0 : 1) });
    }
  };
  await Promise.all(Array.from({ length: atOnce }, work));
  return { figures, attackFrom };
}

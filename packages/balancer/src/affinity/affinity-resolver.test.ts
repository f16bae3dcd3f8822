import type { Stickiness, UpstreamCandidate } from '@limpet/core';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type App, addressOf, Browser, hours, Site, seconds } from './site.test-suite.ts';

const names = ['n1', 'n2', 'n3'] as const;
const letters = ['a', 'b', 'c'] as const;
/** Each upstream has its own addresses. */
const addresses = new Map(names.flatMap((name) => letters.map((letter) => [name + letter, addressOf(name + letter)])));

/** Anything that may happen to an upstream. */
type Change = Partial<Omit<UpstreamCandidate, 'addresses'>> & { readonly at?: readonly (typeof letters)[number][] };

const change: fc.Arbitrary<Change> = fc.oneof(
  fc.record({ health: fc.constantFrom('up', 'down') }),
  fc.record({ mode: fc.constantFrom('serve', 'drain', 'off') }),
  fc.record({ isFull: fc.boolean() }),
  fc.record({ warmth: fc.constantFrom(0, 0.5, 1) }),
  fc.record({ inFlight: fc.nat(50) }),
  fc.record({ at: fc.subarray([...letters], { minLength: 1 }) }),
);

const step = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.record({ user: fc.nat(4), by: fc.nat(1), dead: fc.subarray([...names], { maxLength: 2 }) }),
  },
  { weight: 1, arbitrary: fc.record({ upstream: fc.constantFrom(...names), change }) },
);

const express: App = (upstream, cookie) =>
  cookie.includes('sid=') ? {} : { setCookies: [`sid=${upstream}${Math.random()}; Path=/`] };

/** With replication and the valve that writes the new route into the old id. */
const tomcat: App = (upstream, cookie) => {
  const [, id = `${Math.random()}`.slice(2), route] = /JSESSIONID=(\w+)\.(\w+)/.exec(cookie) ?? [];
  return route === upstream ? {} : { setCookies: [`JSESSIONID=${id}.${upstream}; Path=/`] };
};

const ways: readonly (readonly [string, readonly Stickiness[], App])[] = [
  ['insert', [{ kind: 'insert', cookie: 'limpet', lifeMs: null, isSliding: false, sameSite: 'lax' }], express],
  ['learn', [{ kind: 'learn', cookie: 'sid', header: null, idleMs: hours }], express],
  ['route', [{ kind: 'route', cookie: 'JSESSIONID', parameter: null, separator: '.' }], tomcat],
  ['ip', [{ kind: 'ip', idleMs: hours, bits4: 32, bits6: 64 }], express],
];

describe.each(ways)('pins by %s', (_, stickiness, app) => {
  test('sends no user to an upstream that refuses them, nor away from one that accepts them', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const site = new Site(stickiness, { app });
        site.addBalancer();
        const users = Array.from({ length: 5 }, (__, user) => new Browser(`192.0.2.${user}`));
        const homes = new Map<number, { readonly name: string; readonly at: unknown }>();
        for (const one of steps) {
          site.nowMs += seconds;
          if ('upstream' in one) {
            const { at, ...change } = one.change;
            const moved = at?.flatMap((letter) => addresses.get(one.upstream + letter) ?? []);
            site.set(one.upstream, moved === undefined ? change : { ...change, addresses: moved });
            continue;
          }
          const browser = users[one.user];
          if (browser === undefined) continue;
          const sent = site.send(browser, '/', one);
          sent.respond();
          const home = homes.get(one.user);
          const old = home && site.upstream(home.name);
          const isWelcome =
            old !== undefined &&
            old.health === 'up' &&
            old.mode !== 'off' &&
            !old.isFull &&
            !one.dead.includes(old.name as 'n1');
          if (sent.to === null) {
            // A request may be refused only if no upstream can take it.
            const isOpen = (name: (typeof names)[number]) => {
              const { health, mode, isFull } = site.upstream(name);
              return health === 'up' && mode === 'serve' && !isFull && !one.dead.includes(name);
            };
            expect([isWelcome, names.filter(isOpen)]).toEqual([false, []]);
            continue;
          }
          const to = site.upstream(sent.to);
          expect(to).toMatchObject({ health: 'up', isFull: false });
          expect(to.mode).not.toBe('off');
          expect(to.addresses).toContain(sent.at);
          if (isWelcome) expect(sent.to).toBe(home?.name);
          else if (sent.choice.kind === 'upstream' && ['load', 'group', 'moved'].includes(sent.choice.by))
            expect(to.mode).toBe('serve');
          // A route names no address: one that is added to a single one gets a part of its users.
          const isAtHome = isWelcome && old.addresses.some((address) => address === home?.at);
          if (isAtHome && stickiness[0]?.kind !== 'route') expect(sent.at).toBe(home?.at);
          homes.set(one.user, { name: sent.to, at: sent.at });
        }
      }),
      { numRuns: 200 },
    );
  });
});

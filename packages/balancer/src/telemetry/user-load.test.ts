import { formatSessionId, type SessionId, sipKey } from '@limpet/core';
import { expect, test } from 'vitest';
import { UserLoads } from './traffic.ts';

const key = sipKey(new Uint8Array(16));
const idOf = (user: number, login = 0): SessionId =>
  formatSessionId(
    { versionSlot: 0, placement: Uint8Array.of(0, 0, 0, user >>> 8, user), random: new Uint8Array(16).fill(login) },
    key,
  );

test("reports each user's average requests in flight over all their sessions, the busiest first", () => {
  const loads = new UserLoads();
  for (let look = 0; look < 20; look += 1) {
    const often: (readonly [SessionId, number])[] = look % 2 === 0 ? [[idOf(1), 1]] : [];
    loads.sample([...often, [idOf(2), 3], [idOf(2, 1), 1]]);
  }
  expect(loads.read().map(({ load }) => load)).toEqual([4, 0.5]);
});

test('forgets idle users, and reports at most a hundred', () => {
  const loads = new UserLoads();
  loads.sample(Array.from({ length: 500 }, (_, user) => [idOf(user), 1]));
  expect(loads.read()).toHaveLength(100);
  const left = Array.from({ length: 40 }, () => {
    for (let look = 0; look < 20; look += 1) loads.sample([]);
    return loads.read().length;
  });
  expect(left.at(-1)).toBe(0);
});

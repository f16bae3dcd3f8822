import { expect, test } from 'vitest';
import { AffinityMissLog } from './affinity-miss-log.ts';

test.each(['upstreams', 'nodes'] as const)(
  'logs broken stickiness once for any number of names that only cookies know: %s',
  (kind) => {
    const told: object[] = [];
    const broken = new AffinityMissLog({ debug: () => {}, warn: (fields: object) => void told.push(fields) });
    broken.losesMemory = true;
    for (let at = 0; at < 5; at++) {
      const pin = { by: 'route', from: `made-up-${at}`, why: 'gone' } as const;
      if (kind === 'nodes') broken.logNodeMiss(pin, 'n1', at);
      else broken.logPoolMiss('shop', pin, 'n1', at);
    }
    expect(told).toEqual([expect.objectContaining({ from: 'made-up-0', to: 'n1', requests: 1 })]);
  },
);

test('speaks of lost memory only if the app is known to keep data of users there', () => {
  const lines: string[] = [];
  const at = (level: string) => (_: object, text?: string) => void lines.push(`${level}: ${text}`);
  const misses = new AffinityMissLog({ debug: at('debug'), warn: at('warn') });
  misses.logNodeMiss({ by: 'route', from: 'n2', why: 'gone' }, 'n1', 0);
  misses.losesMemory = true;
  misses.logNodeMiss({ by: 'route', from: 'n2', why: 'gone' }, 'n1', 3_600_000);
  expect(lines).toEqual([
    'debug: users are sent to another process than before',
    expect.stringMatching(/^warn: .*kept in memory/),
  ]);
});

import { describe, expect, test } from 'vitest';
import type { TestResponse } from '../support/client.ts';
import { CounterCheck } from '../support/load/checker.ts';

const respond = (status: number, count: number | null, outcome: string | null = null): TestResponse => ({
  status,
  outcome,
  headers: {},
  body: '',
  json: <T>() => ({ count }) as T,
});

type Step = readonly ['wrote' | 'read', TestResponse | null];
const cases: readonly (readonly [string, readonly Step[], object])[] = [
  [
    'all is well',
    [
      ['wrote', respond(200, 1)],
      ['wrote', respond(200, 2)],
      ['read', respond(200, 2)],
    ],
    { lost: 0, doubled: 0, unknown: 0, failedReads: 0 },
  ],
  [
    'a write is gone',
    [
      ['wrote', respond(200, 1)],
      ['wrote', respond(200, 2)],
      ['read', respond(200, 1)],
      ['read', respond(200, 1)],
    ],
    { lost: 1, doubled: 0 },
  ],
  [
    'the session is gone',
    [
      ['wrote', respond(200, 1)],
      ['wrote', respond(200, 2)],
      ['wrote', respond(200, 1)],
    ],
    { lost: 2, doubled: 0 },
  ],
  [
    'a write counts twice',
    [
      ['wrote', respond(200, 1)],
      ['wrote', respond(200, 3)],
      ['read', respond(200, 3)],
    ],
    { lost: 0, doubled: 1 },
  ],
  [
    'unknown, and it was carried out',
    [
      ['wrote', respond(502, null, 'unknown')],
      ['read', respond(200, 1)],
      ['wrote', respond(200, 2)],
    ],
    { lost: 0, doubled: 0, unknown: 1 },
  ],
  [
    'unknown, and it was not',
    [
      ['wrote', respond(502, null, 'unknown')],
      ['read', respond(200, 0)],
      ['wrote', respond(200, 1)],
    ],
    { lost: 0, doubled: 0, unknown: 1 },
  ],
  [
    'executed, but not in the count',
    [
      ['wrote', respond(502, null, 'executed')],
      ['read', respond(200, 0)],
    ],
    { lost: 1, doubled: 0 },
  ],
  [
    'refused, and yet in the count',
    [
      ['wrote', respond(503, null, 'not-executed')],
      ['read', respond(200, 1)],
    ],
    { lost: 0, doubled: 1, refused: 1 },
  ],
  [
    'a broken connection and a failed page',
    [
      ['wrote', null],
      ['read', null],
      ['wrote', respond(500, null)],
      ['read', respond(200, 2)],
    ],
    { failedWrites: 2, failedReads: 1, unknown: 2, lost: 0, doubled: 0 },
  ],
];

describe('the checker of the load', () => {
  test.each(cases)('judges %s', (_, steps, expected) => {
    const check = new CounterCheck();
    for (const [what, said] of steps) check[what](said);
    expect(check).toMatchObject(expected);
  });
});

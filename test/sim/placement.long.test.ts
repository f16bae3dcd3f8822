import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { expectMost } from './placement/chance.ts';
import { jumpHash } from './placement/hashing.ts';
import { type Movement, type Spread, spreadSessions } from './placement/spread.ts';

/** What `npm run simulate` reports of placement, counted by the same code on few sessions. */

const root = fileURLToPath(new URL('../../', import.meta.url));

/** Five standard deviations of a share: the sessions are fixed, so a test that passes goes on passing. */
const slackOf = (share: number, sessions: number): number => 5 * Math.sqrt((share * (1 - share)) / sessions);

function expectIdeal({ moved, needless }: Movement, ideal: number, sessions: number): void {
  expect(needless).toBe(0);
  expect(Math.abs(moved - ideal)).toBeLessThan(slackOf(ideal, sessions));
}

const named = (spreads: readonly Spread[], name: string): Spread => {
  const found = spreads.find((spread) => spread.name.startsWith(name));
  if (found === undefined) throw new Error(`no ${name} among the ways of hashing`);
  return found;
};

describe('placement', () => {
  test.each([4, 20])(
    'spreads sessions over %i nodes as evenly as a random choice, and moves none without a reason',
    (nodes) => {
      const sessions = 20_000;
      const spreads = spreadSessions(nodes, sessions);
      const own = named(spreads, 'rendezvous');
      const most = (expectMost(sessions, nodes) * nodes) / sessions;
      expect(own.busiest).toBeGreaterThanOrEqual(1);
      expect(own.busiest - 1).toBeLessThan(2 * (most - 1));
      expectIdeal(own.join, 1 / (nodes + 1), sessions);
      expectIdeal(own.leave, 1 / nodes, sessions);
      expectIdeal(own.heavier, 2 / (nodes + 1) - 1 / nodes, sessions);
      expect(own.successor - 1 / (nodes - 1)).toBeLessThan(slackOf(1 / (nodes - 1), own.orphans));
      // What the page says of the others; and that these figures can be other than ideal.
      expect(named(spreads, 'jump').successor).toBe(1);
      expect(named(spreads, 'jump').leave.needless).toBeGreaterThan(0.5 / nodes);
      expect(named(spreads, 'Maglev').join.needless).toBeGreaterThan(0);
      expectIdeal({ ...named(spreads, 'ring').leave, moved: 1 / nodes }, 1 / nodes, sessions);
      expect(named(spreads, 'ring').busiest).toBeGreaterThan(own.busiest);
    },
  );

  test('the jump hash gives the results of the published program', () => {
    const hash = (low: number) => ({ high: 0, low });
    expect(jumpHash(hash(1), 1)).toBe(0);
    expect(jumpHash(hash(42), 57)).toBe(43);
    expect(jumpHash(hash(0xdead10cc), 666)).toBe(361);
    expect(jumpHash(hash(256), 1_024)).toBe(520);
  });

  test('the estimate of the fullest bin is close to a count of all cases', () => {
    // Four balls in two bins: 2, 3 or 4 in the fuller one, in 6, 8 and 2 of 16 cases. Taken for independent, it is a little more.
    const exact = (6 * 2 + 8 * 3 + 2 * 4) / 16;
    expect(expectMost(4, 2)).toBeGreaterThan(exact - 0.3);
    expect(expectMost(4, 2)).toBeLessThan(exact + 0.3);
    expect(expectMost(1_000_000, 1)).toBe(1_000_000);
  });

  test('npm run simulate writes its page and chart, and names a wrong option', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'limpet-simulate-'));
    const run = (...options: string[]) =>
      promisify(execFile)(process.execPath, ['scripts/bench/simulate.ts', ...options], {
        cwd: root,
      });
    try {
      const page = join(folder, 'page.md');
      await run('--nodes', '3', '--sessions', '2000', '--seconds', '60', '--report', page);
      expect(readFileSync(page, 'utf8')).toMatch(/^\| 3 \| rendezvous \(Limpet\) \| 2,000 \| 1\.\d{3} \|/m);
      expect(readFileSync(join(folder, 'page.svg'), 'utf8')).toContain('One of 3 nodes ends');
      await expect(run('--nodes', '1')).rejects.toMatchObject({ code: 2, stderr: expect.stringContaining('--nodes') });
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
  });
});

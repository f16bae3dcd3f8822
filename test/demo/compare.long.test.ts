import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { hasProgram } from '../../packages/session/testing/server.ts';
import { counterApp, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';

interface ShownRow {
  readonly name: string;
  readonly leftOut: string | null;
  readonly steady: { readonly requests: number; readonly perSecond: number; readonly warmShare: number } | null;
  readonly killed: {
    readonly kills: number;
    readonly lostSessions: number;
    readonly lostWrites: number;
    readonly wrong: number;
  } | null;
}

const short = ['--kills', '2', '--sessions', '40', '--connections', '8', '--data', '20', '--json'];

/** Runs `limpet compare` to its end; where express-session is, for the rows that need it. */
async function compare(rows: string, ...flags: readonly string[]) {
  const { code, stdout, stderr } = await runLimpet(['compare', '--only', rows, ...short, ...flags], {
    timeoutMs: 400_000,
  });
  if (stdout === '') throw new Error(stderr);
  const shown: readonly ShownRow[] = JSON.parse(stdout).rows;
  return { code, row: (name: string) => shown.find((one) => one.name === name) };
}

test('limpet compare kills twice under each of three stores, and reports no loss for buddy and the expected loss for memory', async () => {
  const file = join(temporaryFolder(), 'compare.md');
  const paths = ['--path', '/', '--path', '/api/counter'];
  const rows = 'no session,memory,buddy';
  const { code, row } = await compare(rows, counterApp, '--nodes', '4', ...paths, '--seconds', '80', '--report', file);
  const nothingLost = { kills: 2, lostSessions: 0, lostWrites: 0, wrong: 0, unchecked: 0 };
  expect(row('buddy')).toMatchObject({ leftOut: null, killed: nothingLost });
  expect(code).toBe(0);
  expect(row('buddy')?.steady?.requests).toBeGreaterThan(50);
  expect(row('buddy')?.steady?.warmShare).toBeGreaterThan(0.9);
  // Two of four nodes took about half of 40 sessions with them.
  expect(row('memory')?.killed?.lostSessions).toBeGreaterThan(5);
  expect(row('memory')?.killed?.lostWrites).toBeGreaterThan(0);
  expect(row('memory')?.killed?.wrong).toBe(0);
  expect(row('no session')).toMatchObject({ leftOut: null, steady: { warmShare: 0 } });
  const { lostSessions = 0, lostWrites = 0 } = row('memory')?.killed ?? {};
  const writes = lostWrites.toLocaleString('en');
  const chart = readFileSync(file.replace('.md', '.svg'), 'utf8');
  expect(chart).toContain(`${lostSessions}, with ${writes} writes`);
  const page = readFileSync(file, 'utf8');
  expect(page).toContain(`| ${lostSessions} | ${writes} |`);
});

describe.skipIf(!hasProgram('nginx') || !hasProgram('redis-server'))('compare with nginx', () => {
  test('finds that connect-redis keeps every session, and the MemoryStore loses those of killed nodes', async () => {
    const { code, row } = await compare('nginx + MemoryStore,nginx + connect-redis', '--seconds', '20');
    expect(code).toBe(0);
    expect(row('nginx + connect-redis')?.killed).toMatchObject({
      kills: 2,
      lostSessions: 0,
      lostWrites: 0,
      wrong: 0,
      unchecked: 0,
    });
    expect(row('nginx + MemoryStore')?.killed?.lostSessions).toBeGreaterThan(5);
    expect(row('nginx + MemoryStore')?.killed?.wrong).toBe(0);
  });
});

test('limpet compare names all wrong flags before it starts anything, and exits with 2', async () => {
  const flags = ['--kills', 'many', '--only', 'budy', '--path', 'x', '--report', 'no/such/folder.md'];
  const { code, stderr } = await runLimpet(['compare', ...flags]);
  expect(code).toBe(2);
  const problems = ['--kills is many', 'did you mean buddy?', '--path is x', 'there is no folder'];
  for (const problem of problems) expect(stderr).toContain(problem);
});

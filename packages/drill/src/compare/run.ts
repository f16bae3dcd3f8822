import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '@limpet/core';
import { type BenchmarkSetup, type ProcessRole, type RunningSetup, roles } from './setup.ts';
import { readUsage, type UsageByRole } from './usage.ts';
import type { PhaseCounters } from './users.ts';
import { UserPool, type UserPoolPlan } from './users.ts';

export interface ComparePlan extends UserPoolPlan {
  /** Approximate duration of all rows together. */
  readonly seconds: number;
  /** Nodes killed under each row, one after the other. */
  readonly kills: number;
  readonly nodes: number;
}

/** `requestsBefore`: responses during the warm-up. */
type SteadyResult = Awaited<ReturnType<typeof measureSteady>> & { readonly requestsBefore: number };
type KillResult = Awaited<ReturnType<typeof measureKills>>;

export interface CompareRow extends Pick<BenchmarkSetup, 'name' | 'means' | 'hasSessions'> {
  /** Why the row was not measured, or null. */
  readonly leftOut: string | null;
  readonly steady: SteadyResult | null;
  readonly killed: KillResult | null;
}

/** Measurement runs from `warm` to `steady`, as fractions of a row's time. The kills take the fraction `kills` of the rest. */
const shares = { warm: 0.45, steady: 0.7, kills: 0.7 } as const;
/** Minimum measuring time, even if a slow machine has used up the row's time. */
const steadyMsLeast = 2_000;
/** No row starts after this multiple of the total time. */
const overtime = 1.25;

/** Measures the setups in turn. One that fails is left out with its reason. Aborting `signal` stops before the next phase. */
export async function compareAll(
  setups: readonly BenchmarkSetup[],
  plan: ComparePlan,
  onProgress: (line: string) => void,
  signal: AbortSignal,
): Promise<readonly CompareRow[]> {
  let left = setups.filter(({ missing }) => missing === null).length;
  const fairMs = (plan.seconds * 1_000) / left;
  const beganAt = performance.now();
  const rows: CompareRow[] = [];
  for (const setup of setups) {
    const { name, means, hasSessions, missing } = setup;
    const about = { name, means, hasSessions, steady: null, killed: null };
    if (signal.aborted) rows.push({ ...about, leftOut: 'interrupted' });
    else if (missing !== null) rows.push({ ...about, leftOut: missing });
    else if (performance.now() - beganAt > overtime * plan.seconds * 1_000)
      rows.push({ ...about, leftOut: `no time was left: more than --seconds ${plan.seconds}` });
    else {
      // If starts and stops overrun on a slow machine, the later rows get less time.
      const rowMs = Math.min(fairMs, (beganAt + plan.seconds * 1_000 - performance.now()) / left);
      left -= 1;
      try {
        const measured = await measure(setup, plan, rowMs, (what) => onProgress(`${name}: ${what}`), signal);
        rows.push({ ...about, ...measured, leftOut: null });
      } catch (error) {
        rows.push({ ...about, leftOut: messageOf(error) });
      }
    }
    const row = rows.at(-1);
    if (row?.leftOut) onProgress(`${name}: left out: ${row.leftOut}`);
  }
  return rows;
}

async function measure(
  { start, hasSessions }: BenchmarkSetup,
  plan: ComparePlan,
  rowMs: number,
  onProgress: (what: string) => void,
  signal: AbortSignal,
): Promise<{ readonly steady: SteadyResult; readonly killed: KillResult }> {
  onProgress('starts');
  const beganAt = performance.now();
  const until = (share: number): number => rowMs * share - (performance.now() - beganAt);
  const running = await start();
  const userPool = new UserPool(running, hasSessions, plan);
  try {
    await Promise.all([userPool.start(), pause(until(shares.warm), signal)]);
    const requestsBefore = userPool.count.counters.requests;
    const steady = {
      requestsBefore,
      ...(await measureSteady(running, userPool, Math.max(steadyMsLeast, until(shares.steady)), signal)),
    };
    onProgress(`${steady.perSecond.toFixed(0)} requests/s, p99 ${steady.p99Ms.toFixed(0)} ms; now ${plan.kills} kills`);
    const killed = await measureKills(running, userPool, plan.kills, until(1) * shares.kills, signal);
    onProgress(
      `${killed.lostSessions} sessions and ${killed.lostWrites} writes lost, ${killed.failed} requests failed`,
    );
    return { steady, killed };
  } finally {
    await userPool.end();
    await running.stop();
  }
}

async function measureSteady(running: RunningSetup, userPool: UserPool, ms: number, signal: AbortSignal) {
  const processes = await running.processes();
  const before = readUsage(processes);
  const count = userPool.nextPhase();
  await pause(ms, signal);
  const after = readUsage(processes);
  const { seconds, counters, failed } = count;
  const times = counters.latency.summary();
  const answered = times?.count ?? 0;
  const of = (
    pick: (role: ProcessRole, before: UsageByRole, after: UsageByRole) => number,
  ): Record<ProcessRole, number> | null =>
    before &&
    after &&
    (Object.fromEntries(roles.map((role) => [role, pick(role, before, after)])) as Record<ProcessRole, number>);
  return {
    requests: counters.requests,
    perSecond: answered / seconds,
    p50Ms: times?.p50 ?? Number.NaN,
    p99Ms: times?.p99 ?? Number.NaN,
    failed,
    warmShare: warmShareOf(count),
    /** Microseconds of processor time per request; null: not known on this system. */
    cpuUs: of((role, from, to) => (1_000 * (to[role].cpuMs - from[role].cpuMs)) / Math.max(1, answered)),
    memoryBytes: of((role, _, to) => to[role].memoryBytes),
  };
}

async function measureKills(running: RunningSetup, userPool: UserPool, kills: number, ms: number, signal: AbortSignal) {
  const count = userPool.nextPhase();
  let made = 0;
  for (; made < kills && !signal.aborted; made += 1) {
    const from = performance.now();
    await running.killNode(made);
    // Spread the kills evenly over the phase.
    await pause(Math.max(0, ms / kills - (performance.now() - from)), signal);
  }
  await userPool.end();
  const { counters, failed, lostWrites, wrong } = count;
  return {
    kills: made,
    requests: counters.requests,
    failed,
    longestMs: counters.latency.summary()?.max ?? Number.NaN,
    lostSessions: counters.lostSessions,
    lostWrites,
    wrong,
    /** Responses that are not known to be right or wrong. */
    unchecked: counters.undecided,
    warmShare: warmShareOf(count),
  };
}

/** Share of the page views that found their data in the session. */
const warmShareOf = ({ counters: { warm, cold } }: PhaseCounters): number => warm / Math.max(1, warm + cold);

/** Ends early when `signal` is aborted. */
const pause = (ms: number, signal: AbortSignal): Promise<void> =>
  sleep(Math.max(0, ms), undefined, { signal }).catch(() => {});

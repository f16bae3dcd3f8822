import { nodeIdAt, type View } from '@limpet/core';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { DeathReports, deathReportMs } from './death-reports.ts';

const view: View = {
  ...{ term: 1, number: 2, ring: [nodeIdAt(1), nodeIdAt(3)], leaving: [], members: {} },
  ...{ copies: 2, keyId: 1, hashVersion: 1 },
};

function killSecondNode(reportedSessions: number, hadTakenOver = true) {
  const reports = new DeathReports();
  const { final } = reports.open({
    death: { node: nodeIdAt(2), incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null },
    facts: { pid: 1, error: null, lost: 0, lostIsExact: true },
    ...{ view, diskMs: 0, provenAt: performance.now(), signalAt: null, hasBuddies: true, probe: null },
    ...{ reportedSessions, hadTakenOver },
  });
  const takeOver = (node: string, count: number): void =>
    reports.recordTakeover(node, { kind: 'done', view, took: { 'n2.1': count } });
  return { reports, final, takeOver };
}

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

describe('the report of a death', () => {
  test.each([0, 46])('never shows the %i sessions of the first buddy as the total', async (count) => {
    const { reports, final, takeOver } = killSecondNode(1_277);
    takeOver('n1', count);
    expect(reports.recent).toMatchObject([{ sessions: null }]);
    vi.advanceTimersByTime(deathReportMs);
    const { sessions, took, complete } = await final;
    expect({ sessions, took, complete }).toEqual({ sessions: 1_277, took: {}, complete: false });
  });

  test('is completed by a takeover that ends after the report was given', () => {
    const { reports, takeOver } = killSecondNode(1_277);
    reports.recordJoined('n2', 2);
    vi.advanceTimersByTime(2 * deathReportMs);
    const took = { n1: 400, n2: 480, n3: 400 };
    for (const [node, count] of Object.entries(took)) takeOver(node, count);
    const whole = { sessions: 1_280, took, complete: true, copiesAfterMs: expect.any(Number) };
    expect(reports.recordSettled(view)).toMatchObject([whole]);
    expect(reports.recent).toMatchObject([whole]);
  });

  test('does not say that there were no sessions before they are counted', async () => {
    const { final } = killSecondNode(0);
    vi.advanceTimersByTime(deathReportMs);
    expect((await final).sessions).toBeNull();
  });

  test("keeps the worker's own figure if a buddy dies with its count", () => {
    const { reports, takeOver } = killSecondNode(1_277);
    reports.recordLostCount();
    takeOver('n1', 600);
    expect(reports.recordSettled(view)).toMatchObject([{ sessions: 1_277 }]);
  });

  test("keeps the worker's own figure if some of its sessions were still in other logs", () => {
    const { reports, takeOver } = killSecondNode(1_277, false);
    takeOver('n1', 20);
    takeOver('n3', 26);
    expect(reports.recordSettled(view)).toMatchObject([{ sessions: 1_277 }]);
  });
});

import { setImmediate as nextTurn } from 'node:timers/promises';
import { nodeIdAt, suspectMs } from '@limpet/core';
import { afterEach, expect, test, vi } from 'vitest';
import { type Activity, findActivity } from './blocked-worker.ts';
import type { ProcessEnvironment } from './environment.ts';
import { HealthMonitor } from './health-monitor.ts';
import type { Workers } from './workers.ts';

vi.mock('./blocked-worker.ts');
vi.mock(import('@limpet/system'), async (original) => ({ ...(await original()), isStopped: vi.fn() }));
afterEach(() => void vi.restoreAllMocks());

test.each<[string, boolean, Activity | null, string]>([
  ['it waits in the debugger', false, 'debugger attached', 'n1 waits in the debugger. Its users wait'],
  ['a restart has killed it meanwhile', true, null, 'n1 waits in the debugger, so the restart kills it'],
])('prints one true line about a worker whose inspection is slow, if %s', async (_, isRestarted, found, line) => {
  const member = { node: nodeIdAt(1), incarnation: 1 };
  const running = { pid: 1, dead: false, kill: () => {} };
  const worker = { slot: { id: member.node }, incarnation: 1, signalAt: null, hung: null, running };
  const lines: string[] = [];
  const environment = {
    options: { hangKillMs: 0, store: { kind: 'buddy' } },
    pace: { isQuiet: false },
    control: { of: () => [] },
    emit: ({ message }: { readonly message: string }) => lines.push(message),
  };
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  const monitor = new HealthMonitor(
    environment as unknown as ProcessEnvironment,
    { find: () => worker } as unknown as Workers,
  );
  monitor.step({ kind: 'ready', ...member });
  monitor.step({ kind: 'beat', ...member, inspected: true });

  // The first inspection ends at once, and the second lasts until the worker is suspect.
  let endInspection: (activity: Activity | null) => void = () => {};
  const second = new Promise<Activity | null>((resolve) => {
    endInspection = resolve;
  });
  vi.mocked(findActivity).mockResolvedValueOnce('debugger attached').mockReturnValueOnce(second);
  for (let nowMs = 100; nowMs <= suspectMs; nowMs += 100) {
    clock.mockReturnValue(nowMs);
    monitor.tick();
    await nextTurn();
  }
  expect(lines).toEqual([]);
  if (isRestarted) monitor.killDebugged([member]);
  endInspection(found);
  await nextTurn();
  expect(lines).toEqual([expect.stringContaining(line)]);
});

import { nodeIdAt, type SessionId } from '@limpet/core';
import { SessionLog } from '@limpet/session-log';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { begin, read, started } from './requests.ts';

describe('the session cache', () => {
  test('leaves a flood of new sessions in the log, where their use keeps them alive', async () => {
    const n1 = nodeIdAt(1);
    const members = started([n1]);
    const ids: SessionId[] = [];
    await begin(members, n1, {});
    // A flood is a rate, so the clock stands still however slow the machine is.
    const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
    onTestFinished(() => clock.mockRestore());
    for (let n = 0; n < 300; n += 1) ids.push(await begin(members, n1, { n }));
    const load = vi.spyOn(SessionLog.prototype, 'load');
    onTestFinished(() => load.mockRestore());

    // Together the rounds take longer than the idle timeout.
    for (let round = 0; round < 3; round += 1) {
      members.advance(0.6 * members.idleMs);
      for (const [n, id] of ids.entries()) expect(await read(members, id)).toEqual({ n });
      if (round === 0) expect(load.mock.calls.length).toBeGreaterThanOrEqual(200);
    }
  });
});

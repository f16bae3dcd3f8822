import { expect, test } from 'vitest';
import { counterApp } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { drill, noLoss } from '../support/drill.ts';

test("a drill of a user's app loses nothing in four kills, and reports how many kills it has made", async () => {
  const app = [counterApp, '--nodes', '4', '--path', '/', '--path', '/api/counter'];
  const { code, report, markdown } = await drill(
    ...app,
    '--kills',
    '4',
    '--sessions',
    '60',
    '--only',
    'kill',
    '--seed',
    '7',
  );
  expect(report).toMatchObject(noLoss);
  expect(code).toBe(0);
  expect(report.kills).toBe(4);
  expect(report.checked).toBeGreaterThan(500);
  // Those of the app's visitors among them: each connection is one visitor, however often it asks.
  const { made, ended, left, heldMost, heldMax, countedMost } = report.sessions;
  expect(made - ended - left).toBeLessThanOrEqual(60);
  expect(heldMax).toBe(240);
  for (const count of [heldMost, countedMost]) {
    expect(count).toBeGreaterThanOrEqual(60);
    expect(count).toBeLessThanOrEqual(heldMax);
  }
  expect(report.faults).toMatchObject([{ kind: 'kill', faults: 4, kills: 4, firstSuccess: { count: 4 } }]);
  expect(markdown()).toContain(
    'passed: no anomaly in 4 kills; with 95 % confidence, a kill causes one with a probability below 0.7500',
  );
});

test('a drill finds every loss and fails if sessions have no buddy', async () => {
  const { code, report } = await drill('--store', 'memory', '--kills', '2', '--sessions', '40', '--only', 'kill');
  expect(code).toBe(1);
  expect(report.passed).toBe(false);
  expect(report.lostSessions).toBeGreaterThan(5);
  expect(report.doubledEffects).toBe(0);
});

test('a drill names all wrong flags, and exits with 2', async () => {
  const { code, stderr } = await runLimpet(['drill', '--kills', 'many', '--only', 'kil', '--path', 'x'], {});
  expect(code).toBe(2);
  const { code: idleCode, stderr: idle } = await runLimpet(['drill', '--idle', '1m'], {});
  expect(idleCode).toBe(2);
  expect(idle).toContain('--idle is 1m: a drill needs 2m');
  for (const problem of ['--kills is many', 'did you mean kill?', '--path is x']) expect(stderr).toContain(problem);
});

import { expect, test } from 'vitest';
import { operate } from '../../support/operate.ts';
import { startAsIs } from './site.ts';

test('runs a command with --as-is, starts it again after a kill, and lets it save at the stop', async () => {
  const { cluster, see, notes, living } = await startAsIs('node server.cjs');
  const first = await see('/', { method: 'POST', body: 'order' });
  await operate(cluster, 'kill', 'n1');
  expect((await see()).pid).not.toBe(first.pid);
  await cluster.stop();
  expect([living(), notes()]).toEqual([[], ['started', 'POST /', 'started', 'SIGTERM', 'saved']]);
});

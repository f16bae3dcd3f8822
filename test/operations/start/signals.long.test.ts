import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { startSteadyLoad } from '../../support/load/steady-load.ts';
import { openStream } from '../../support/streams.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';

test('exits at once with 130 at a second SIGINT a second later, and leaves no process', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--stop-timeout', '10m'] });
  await new Client(cluster.url).post('/api/counter');
  // A stop waits for this download.
  const stream = await openStream(new URL('/until?file=never&begun', cluster.url));
  stream.on('error', () => {});
  stream.resume();
  cluster.supervisor.kill('SIGINT');
  await waitUntil(() => cluster.events.some(({ event }) => event === 'stopping'));
  await spanOf(1_100);
  expect(cluster.supervisor.exitCode).toBe(null);
  cluster.supervisor.kill('SIGINT');
  expect(await cluster.ended()).toBe(130);
  const notSaved = {
    sessions: 0,
    unsaved: 1,
    msg: expect.stringMatching(/^1 session not saved: the stop was forced; the session log stays in /),
  };
  expect(cluster.events.find(({ event }) => event === 'sessions-saved')).toMatchObject(notSaved);
  await waitUntil(() => cluster.pids().length === 0, { what: 'the last process to end' });
});

test('fails no request and leaves no process when the terminal is closed under load', async () => {
  // script(1), part of every Debian, gives the cluster a terminal of its own: killing script closes it.
  const terminal = await startCluster({
    nodes: 2,
    through: (command) => ['script', '-qfec', command.map((part) => `'${part}'`).join(' '), '/dev/null'],
  });
  const load = startSteadyLoad(new URL('/slow?ms=30', terminal.url), 50);
  await waitUntil(() => load.answered > 50, { what: 'the load' });
  terminal.supervisor.kill('SIGKILL');
  await waitUntil(() => terminal.pids().length === 0, { what: 'every process to end' });
  expect(await load.end()).toEqual([]);
});

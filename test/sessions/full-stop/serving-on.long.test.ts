import { once } from 'node:events';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connectHttp2 } from '../../http/rig/http2-rig.ts';
import { runLimpet } from '../../support/command.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { beginSlow, open, start, stop, troubleOf, untilWaiting, visit } from './named-site.ts';

describe('a stop with --server-names', () => {
  test('refuses a deploy, a restart, a reload and more nodes meanwhile', async () => {
    const cluster = await start();
    const slow = await beginSlow(cluster, 'report');
    const stopped = stop(cluster);
    await untilWaiting(cluster);
    for (const words of [['deploy'], ['restart'], ['reload'], ['scale', '2']]) {
      const { code, stderr } = await runLimpet([...words, '--run-dir', cluster.runDir]);
      expect([words, code, stderr]).toEqual([words, 1, expect.stringContaining('stopping')]);
    }
    slow.finish();
    expect([await slow.result, (await stopped).code, troubleOf(cluster)]).toEqual(['report', 0, []]);
  });

  test('replaces a worker that dies meanwhile, and ends at a second Ctrl-C', async () => {
    const cluster = await start();
    const client = connectHttp2(Number(new URL(cluster.url).port));
    onTestFinished(() => client.destroy());
    // A client that gives no room for its response keeps a request running without a worker.
    await new Promise((resolve) => client.settings({ initialWindowSize: 0 }, resolve));
    await once(
      client.request({ ':path': '/' }).on('error', () => {}),
      'response',
    );
    cluster.supervisor.kill('SIGINT');
    await untilWaiting(cluster);
    await cluster.kill('n1');
    await cluster.settled();
    expect(await visit(cluster)).toBe('home');
    // Signals within a second count as one.
    await spanOf(1_000);
    cluster.supervisor.kill('SIGINT');
    expect(await cluster.ended()).toBe(130);
    expect(cluster.pids()).toEqual([]);
  });
});

describe('with --server-names, the ports close at once', () => {
  test('if --stop-timeout is 8 s or less', async () => {
    const cluster = await start({}, '3s');
    await beginSlow(cluster, 'endless');
    expect((await stop(cluster)).stderr).toMatch(/^limpet: 1 running request was aborted after 3 s;/);
    expect(cluster.events.map(({ event }) => event)).not.toContain('stop-waits');
  });

  test('at a single balancer that gets SIGTERM, which finishes its requests', async () => {
    const cluster = await start();
    const stream = (await open(cluster, '/events')).on('error', () => {}).resume();
    const slow = await beginSlow(cluster, 'order');
    const [balancer] = (await cluster.status()).balancers;
    process.kill(Number(balancer?.pid), 'SIGTERM');
    await waitUntil(() => stream.closed, { what: 'the end of the event stream' });
    slow.finish();
    expect(await slow.result).toBe('order');
  });
});

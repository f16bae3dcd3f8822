import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { bindPort } from '../../../packages/supervisor/src/processes/bind-port.ts';
import { takeSleepLock } from '../../../packages/system/src/sleep-locks.ts';
import { counterApp, limpetBin, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { timesEnv } from '../../support/failure-times.ts';
import { waitUntil } from '../../support/wait-until.ts';

/* `--sleep-after` without systemd. test/external/service/sleep.long.test.ts has the rest. */

test('refuses --sleep-after without a socket that could wake the site', async () => {
  const { code, stderr } = await runLimpet(['start', counterApp, '--sleep-after', '1m'], { folder: temporaryFolder() });
  expect([code, stderr]).toEqual([2, expect.stringContaining('pass it to limpet service install')]);
});

test.skipIf(process.platform !== 'linux')(
  'stays awake for a connection that one balancer accepts at the last moment, and restarts the other (needs /proc)',
  async () => {
    const [runDir, socket] = [join(temporaryFolder(), 'run'), await bindPort('127.0.0.1', 0)];
    const lock = takeSleepLock('awake', runDir);
    const flags = `--run-dir ${runDir} --port ${socket.port} --admin-port 0 --balancers 2 --hang-timeout 60s --sleep-after 1s`;
    const words = [process.execPath, limpetBin, 'start', counterApp, ...flags.split(' ')];
    const supervisor = spawn('sh', ['-c', 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@"', '-', ...words], {
      env: { ...process.env, ...timesEnv() },
      stdio: ['ignore', 'pipe', 'inherit', socket.fd],
    });
    const [exited, output] = [once(supervisor, 'exit'), text(supervisor.stdout ?? expect.unreachable())];
    onTestFinished(async () => {
      supervisor.kill();
      await exited;
      socket.close();
    });
    const readBalancers = async (): Promise<readonly number[] | null> => {
      const { balancers = [] } = JSON.parse((await runLimpet(['status', '--json', '--run-dir', runDir])).stdout);
      const pids = balancers.flatMap(({ pid, health }: { pid: number; health: string }) =>
        health === 'alive' ? pid : [],
      );
      return pids.length === 2 ? pids : null;
    };
    const [first, second = Number.NaN] = (await waitUntil(readBalancers)) ?? [];
    await fetch(`http://127.0.0.1:${socket.port}/`, { headers: { connection: 'close' } }).then((one) => one.text());
    await sleep(1_000);

    // The first balancer reports that it is idle, and the supervisor waits for the second.
    process.kill(second, 'SIGSTOP');
    lock[Symbol.dispose]();
    await sleep(2_500);
    const client = connect(socket.port, '127.0.0.1');
    await sleep(500);
    process.kill(second, 'SIGCONT');
    await waitUntil(async () => ![undefined, second].includes((await readBalancers())?.[1]));
    expect((await readBalancers())?.[0]).toBe(first);

    client.write('GET / HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n');
    expect(await text(client)).toMatch(/^HTTP\/1.1 200 /);
    expect(await exited).toEqual([75, null]);
    expect(await output).not.toContain('balancer-died');
  },
);

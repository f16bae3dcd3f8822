import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { project, startAsIs } from './site.ts';

const isStopped = (pid: number): boolean => /\) T /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'));

/** Starts a command that is not going to serve, and resolves with what Limpet has printed when it says `words`. */
async function untilSaid(words: string, ...start: Parameters<typeof startAsIs>) {
  const site = await startAsIs(start[0], { ...start[1], waitReady: false });
  await waitUntil(() => site.cluster.output().includes(words), { what: words });
  return site;
}

describe('the node of a command', () => {
  test('is paused, measured and limited as a whole', async () => {
    const { cluster, see, living, notes } = await startAsIs('node server.cjs', { flags: ['--max-memory', '600m'] });
    await operate(cluster, 'pause', 'n1');
    await waitUntil(() => living().every(isStopped), { what: 'the pause' });
    await operate(cluster, 'resume', 'n1');
    const { pid } = await see('/grow/600');
    await waitUntil(() => notes().filter((line) => line === 'started').length === 2, { what: 'the restart' });
    expect([isRunning(pid), notes()]).toEqual([false, ['started', 'SIGTERM', 'saved', 'started']]);
  });

  test('gets --kill-signal, and is killed after --kill-timeout, also in a session of its own', async () => {
    const flags = ['--kill-signal', 'SIGINT', '--kill-timeout', '500ms'];
    const { cluster, living, notes } = await startAsIs('setsid -w node server.cjs', {
      flags,
      env: { IS_STUBBORN: '1' },
    });
    await operate(cluster, 'stop');
    expect([living(), notes()]).toEqual([[], ['started', 'SIGINT']]);
    expect(cluster.output()).toContain('the command still ran 0.5 s after SIGINT');
  });

  test('cuts a request that outlasts its drain, so that the server can close and save', async () => {
    const flags = ['--drain-time', '200ms', '--kill-timeout', '1h'];
    const { cluster, ask, notes } = await startAsIs('node server.cjs', { flags });
    const cut = ask('/wait', { method: 'POST' });
    await waitUntil(() => notes().includes('waits POST'), { what: 'the request' });
    await operate(cluster, 'restart');
    expect([(await cut).status, notes().slice(-3)]).toEqual([502, ['SIGTERM', 'saved', 'started']]);
  });

  test('serves on through the reattachment of a new supervisor, which then ends all of it', async () => {
    const { cluster, see, living, notes } = await startAsIs('node server.cjs');
    const { pid } = await see();
    cluster.supervisor.kill('SIGKILL');
    await cluster.ended();
    const next = await startAsIs('node server.cjs', { folder: cluster.folder });
    expect((await next.see()).pid).toBe(pid);
    await operate(next.cluster, 'kill', 'n1');
    expect([isRunning(pid), living().length, notes()]).toEqual([false, 2, ['started', 'started']]);
  });

  test('leaves nothing behind if it is killed while there is no supervisor', async () => {
    const { cluster, living } = await startAsIs('sleep 600 | node server.cjs');
    const [{ pid = 0 } = {}] = (await cluster.status()).nodes;
    cluster.supervisor.kill('SIGKILL');
    await cluster.ended();
    process.kill(pid ?? 0, 'SIGKILL');
    await waitUntil(() => !isRunning(pid ?? 0), { what: 'the death of the relay' });
    expect(living()).toHaveLength(2);
    await operate(cluster, 'stop');
    expect(living()).toEqual([]);
  });

  test('names the exit code or the signal of its command, and blames the request that has crashed it', async () => {
    const { cluster, ask, messagesOf } = await startAsIs('ulimit -c 0; node server.cjs');
    for (const path of ['/exit/7', '/signal/SIGABRT']) {
      expect((await ask(path)).status).toBe(502);
      await cluster.settled();
    }
    expect(messagesOf('died')).toEqual([expect.stringContaining('(exit 7)'), expect.stringContaining('(SIGABRT)')]);
  });

  test('is replaced if its command goes on without a server', async () => {
    const flags = ['--deadline', '4s'];
    const { see, ask } = await startAsIs('node server.cjs', { flags });
    const { pid } = await see('/close');
    await waitUntil(async () => (await ask('/', { method: 'POST' })).status === 200, { what: 'the next worker' });
    expect(isRunning(pid)).toBe(false);
  });

  test('passes NODE_OPTIONS to the command alone, and gives it a chunked body whole with --preset django', async () => {
    const folder = project();
    writeFileSync(join(folder, 'agent.cjs'), "require('node:fs').appendFileSync('loaded', process.argv[1] + '\\n');");
    const env = { NODE_OPTIONS: '--require=./agent.cjs' };
    const { cluster } = await startAsIs('node server.cjs', { folder, env, flags: ['--preset', 'django'] });
    const loaded = readFileSync(join(folder, 'loaded'), 'utf8');
    expect(loaded.match(/\w+\.c?js$/gm)).toEqual(['limpet.js', 'server.cjs', 'server.cjs']);
    const sent = request(cluster.url, { method: 'POST' });
    sent.write(Buffer.alloc(200_000));
    const [response] = await once(sent.end(), 'response');
    expect(JSON.parse(String(await once(response, 'data')))['content-length']).toBe('200000');
  });
});

describe('a command with a fixed port', () => {
  test('runs in one process only', async () => {
    const port = String(await reservePort());
    const { cluster, see } = await startAsIs('node server.cjs', {
      flags: ['--app-port', port],
      env: { FIXED_PORT: port },
    });
    const second = [
      ['scale', '2'],
      ['canary', 'start', 'true'],
      ['deploy', '--over', '0s'],
      ['deploy', '--keep-old', '1m'],
    ];
    for (const words of [...second, ['deploy', '--test', 'true', '--over', '1s']]) {
      const { stderr } = await runLimpet([...words, '--run-dir', cluster.runDir], { folder: cluster.folder });
      expect(stderr).toContain(`only one can listen on --app-port ${port}`);
    }
    const { pid } = await see();
    await operate(cluster, 'restart');
    expect((await see()).pid).not.toBe(pid);
  });

  test('is told of --app-port, and of a port that other machines reach', async () => {
    const port = String(await reservePort());
    const env = { FIXED_PORT: port, BIND: '0.0.0.0' };
    await (await untilSaid(`start Limpet with --app-port ${port}`, 'node server.cjs', { env })).cluster.stop();
    const { messagesOf } = await startAsIs('node server.cjs', { env, flags: ['--app-port', port] });
    expect(messagesOf('warning')).toEqual([expect.stringContaining('is open beyond loopback')]);
  });

  test.each(['before it runs', 'during its start'])(
    'is not replaced by a program that takes the port %s',
    async (when) => {
      const [port, folder] = [await reservePort(), project()];
      const other = createServer((_, res) => res.end('other'));
      onTestFinished(() => void other.close());
      const flags = ['--app-port', String(port)];
      if (when === 'before it runs') await once(other.listen(port, '127.0.0.1'), 'listening');
      const said = untilSaid(`another program listens on port ${port}`, 'touch runs; sleep 600', { folder, flags });
      if (!other.listening) {
        await waitUntil(() => existsSync(join(folder, 'runs')), { what: 'the command' });
        other.listen(port, '127.0.0.1');
      }
      expect((await said).messagesOf('node-ready')).toEqual([]);
    },
  );
});

test('a command that puts its server into the background is told so, and leaves nothing behind', async () => {
  const command = 'setsid sleep 600 & echo $! >>pids';
  const { cluster, living } = await untilSaid('has to stay in the foreground', command);
  await cluster.stop();
  expect(living()).toEqual([]);
});

test('an app that calls cluster.fork() is told its whole command with --as-is', async () => {
  const { stdout, stderr } = await runLimpet(['start', 'npm', 'start', '--port', '0', '--admin-port', '0'], {
    folder: project(),
  });
  expect(stdout + stderr).toContain("limpet start --as-is 'npm start'");
});

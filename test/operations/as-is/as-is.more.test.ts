import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import WebSocket from 'ws';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { project, startAsIs } from './site.ts';

describe('limpet start --as-is', () => {
  test('runs npm start through a kill, a restart, a deploy and a stop, with one signal at each planned end', async () => {
    const folder = project();
    writeFileSync(join(folder, '.env'), 'GREETING=hello\n');
    const flags = ['--env-file', '.env', '--ready-path', '/ready'];
    const { cluster, see, notes, living, messagesOf } = await startAsIs('npm start', { folder, flags });
    const forged = { SCRIPT_NAME: '/admin', 'X-Original-URL': '/admin' };
    const first = await see('/', { headers: forged });
    expect(first).toMatchObject({ greeting: 'hello', 'x-forwarded-for': '127.0.0.1', 'x-forwarded-proto': 'http' });
    expect(Object.keys(first).filter((name) => /script|original|^limpet/.test(name))).toEqual([]);

    const socket = new WebSocket(cluster.url.replace('http', 'ws'));
    await once(socket, 'open');
    socket.send('hi');
    expect(String((await once(socket, 'message'))[0])).toBe('echo hi');
    socket.terminate();

    const pids = [first.pid];
    for (const words of [['kill', 'n1'], ['restart'], ['deploy', 'node server.cjs']]) {
      await operate(cluster, ...words);
      pids.push((await see()).pid);
      expect(living()).toHaveLength(2);
    }
    expect(new Set(pids).size).toBe(4);
    expect(readFileSync(join(cluster.runDir, 'logs/n1.log'), 'utf8')).toContain('the server says hello');
    await operate(cluster, 'stop');
    expect(living()).toEqual([]);
    expect(notes().join(' ')).toBe(`started${' started SIGTERM saved'.repeat(3)}`);
    expect(messagesOf('warning')).toEqual([]);
  });

  test('keeps users at their node, and runs a GET again when the command dies, but no POST', async () => {
    const { cluster, ask, see, notes } = await startAsIs('node server.cjs', { nodes: 2 });
    const welcome = await ask();
    const headers = { cookie: String(welcome.headers['set-cookie']).split(';')[0] };
    const { pid, node } = welcome.json<{ pid: number; node: string }>();
    for (let click = 0; click < 10; click++) expect((await see('/', { headers })).pid).toBe(pid);

    const [get, post] = [ask('/wait', { headers }), ask('/wait', { headers, method: 'POST' })];
    await waitUntil(() => notes().filter((line) => line.startsWith('waits')).length === 2, { what: 'both requests' });
    writeFileSync(join(cluster.folder, 'released'), '');
    process.kill(pid, 'SIGKILL');
    expect([(await get).status, (await post).outcome]).toEqual([200, 'unknown']);
    expect(notes().filter((line) => line.startsWith('POST'))).toHaveLength(1);
    const death = await waitUntil(() => cluster.events.find(({ event }) => event === 'died'));
    expect(death?.msg).toContain(`${node} died (SIGKILL)`);
  });
});

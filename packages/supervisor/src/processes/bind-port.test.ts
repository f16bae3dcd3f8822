import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { afterEach, describe, expect, test } from 'vitest';
import { type BoundPort, bindPort, bindPorts, urlOf } from './bind-port.ts';

const children: ChildProcess[] = [];
const listeners: BoundPort[] = [];
afterEach(() => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  for (const listener of listeners.splice(0)) listener.close();
});

async function bind(port = 0): Promise<BoundPort> {
  const listener = await bindPort('127.0.0.1', port);
  listeners.push(listener);
  return listener;
}

/** A process that accepts on descriptor 3 and answers with its pid. */
async function accept(fd: number): Promise<ChildProcess> {
  const code = `require('node:net').createServer((s) => s.end(String(process.pid))).listen({ fd: 3 }, () => console.log('up'))`;
  const child = spawn(process.execPath, ['-e', code], { stdio: ['ignore', 'pipe', 'inherit', fd] });
  children.push(child);
  if (child.stdout === null) throw new Error('no output');
  await once(child.stdout, 'data');
  return child;
}

function ask(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1');
    let text = '';
    socket.on('data', (data) => {
      text += String(data);
    });
    socket.on('end', () => resolve(text)).on('error', reject);
  });
}

describe('listener', () => {
  test('lets the next acceptor serve the waiting clients when the only one is killed', async () => {
    const { fd, port } = await bind();
    const first = await accept(fd);
    expect(await ask(port)).toBe(String(first.pid));
    first.kill('SIGKILL');
    await once(first, 'exit');
    const waiting = ask(port);
    const second = await accept(fd);
    expect(await waiting).toBe(String(second.pid));
  });

  test('names a port that is in use, and says what to do', async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const address = other.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    try {
      await expect(bind(port)).rejects.toMatchObject({
        code: 'LIMPET_PORT_IN_USE',
        message: `port ${port} on 127.0.0.1 is in use by another program: stop that program, or choose another port with --port`,
      });
    } finally {
      other.close();
    }
  });

  test('refuses an address of another machine with the reason', async () => {
    await expect(bindPort('192.0.2.1', 0)).rejects.toMatchObject({ code: 'LIMPET_PORT_REFUSED' });
  });

  test('gives a URL that can be visited', () => {
    expect(['0.0.0.0', '::', '::1', 'box'].map((host) => urlOf(host, 80))).toEqual([
      'http://127.0.0.1:80',
      'http://[::1]:80',
      'http://[::1]:80',
      'http://box:80',
    ]);
  });

  test('binds both ports, or names the one in use with its flag', async () => {
    const both = await bindPorts('127.0.0.1', { clients: 0, redirect: 0 });
    expect(new Set([both.ports.clients, both.ports.redirect, ...both.fds]).size).toBe(4);
    both.close();
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const { port } = other.address() as AddressInfo;
    await expect(bindPorts('127.0.0.1', { clients: 0, redirect: port })).rejects.toMatchObject({
      code: 'LIMPET_PORT_IN_USE',
      message: expect.stringContaining('--redirect-port'),
    });
    other.close();
  });
});

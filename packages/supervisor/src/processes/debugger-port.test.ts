import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { findActivity } from './blocked-worker.ts';

test('sees a port of this process only while it listens', async ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has /proc');
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  const port = typeof address === 'object' && address !== null ? address.port : 0;
  expect(await findActivity(process.pid, port)).toBe('debugger open');
  const client = connect(port, '127.0.0.1');
  const [accepted] = await once(server, 'connection');
  expect(await findActivity(process.pid, port)).toBe('debugger attached');
  for (const socket of [client, accepted]) socket.destroy();
  await new Promise((resolve) => server.close(resolve));
  expect(await findActivity(process.pid, port)).toBeNull();
});

test('sees a heap snapshot that is being written, and not one that is being read', async ({ skip }) => {
  skip(process.platform !== 'linux', 'only Linux has /proc');
  const folder = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const activityWith = (flags: string) => {
    const fd = openSync(join(folder, 'Heap.1.heapsnapshot'), flags);
    return findActivity(process.pid, 0).finally(() => closeSync(fd));
  };
  expect([await activityWith('w'), await activityWith('r')]).toEqual(['snapshot', null]);
});

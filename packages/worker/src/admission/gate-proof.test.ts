import { mkdtempSync, rmSync } from 'node:fs';
import { ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { proveGate } from './gate-proof.ts';

function prove(): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-gate-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return proveGate(join(folder, 'socket'));
}

test('finds that the gate holds responses in this Node', async () => {
  await expect(prove()).resolves.toBeUndefined();
});

test.each(['end', 'write', 'flushHeaders'] as const)('refuses a Node whose %s writes past the gate', async (method) => {
  const spy = vi.spyOn(ServerResponse.prototype, method).mockImplementation(function (this: ServerResponse) {
    Socket.prototype._write.call(this.socket, 'HTTP/1.1 200 OK\r\n\r\n', 'latin1', () => {});
    return this;
  } as never);
  onTestFinished(() => spy.mockRestore());
  await expect(prove()).rejects.toMatchObject({ code: 'LIMPET_GATE_BYPASSED' });
});
